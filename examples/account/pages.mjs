export const PASSWORD_LENGTH_MIN = 8

const escaped = text => text.replace(/[&<>"']/g, character => `&#${character.charCodeAt(0)};`)

const page = (title, body) => `<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width">
<title>${escaped(title)}</title>
<style>
  * { box-sizing: border-box }
  body { font: 1rem/1.5 system-ui, sans-serif; max-width: 30rem; margin: 2rem auto; padding: 0 1rem; color: #1f2328; overflow-wrap: anywhere }
  h1 { font-size: 1.5rem; margin-bottom: 0.5rem }
  h2 { font-size: 1.125rem; margin: 2rem 0 0.5rem }
  label { display: block; margin: 0.75rem 0 }
  button, input { font: inherit; padding: 0.4rem 0.75rem; border: 1px solid #8c959f; border-radius: 6px }
  input:not([type="checkbox"]) { display: block; width: 100%; margin-top: 0.25rem }
  button { background: #f6f8fa; color: inherit; cursor: pointer; white-space: nowrap }
  ul { margin: 0; padding: 0; border-top: 1px solid #d0d7de }
  li, header { display: flex; justify-content: space-between; align-items: center; gap: 1rem }
  li { padding: 0.6rem 0; border-bottom: 1px solid #d0d7de }
  button:disabled { opacity: 0.6; cursor: progress }
  small, #socket { display: block; margin: 0; color: #59636e }
  .message { margin: 0.75rem 0; padding: 0.5rem 0.75rem; border-radius: 6px; color: #116329; background: #dafbe1 }
  .message[role="alert"] { color: #a40e26; background: #ffebe9 }
</style>
<script>
  // After a double click, the browser would drop the first response, although the server has acted on its request.
  const disableButtons = isOff => document.querySelectorAll('button').forEach(button => (button.disabled = isOff))
  addEventListener('submit', () => disableButtons(true))
  // The user has come back to this page, or has stopped the request.
  addEventListener('pageshow', () => disableButtons(false))
  window.navigation?.addEventListener('navigateerror', () => disableButtons(false))
</script>
<h1>${escaped(title)}</h1>
${body}`

const form = (action, fields, button) =>
  `<form method="post" action="${action}">${fields}<button>${button}</button></form>`
const password = (label, name, attributes = 'autocomplete="current-password"') =>
  `<label>${label} <input type="password" name="${name}" ${attributes} required></label>`
const message = (role, text) => (text === undefined ? '' : `<p class="message" role="${role}">${escaped(text)}</p>`)

export function loginPage({ error, user = '', remembers = false } = {}) {
  const fields = `${message('alert', error)}
    <label>Name <input name="user" value="${escaped(user)}" autocomplete="username" required></label>
    ${password('Password', 'password')}
    <label><input type="checkbox" name="remember" ${remembers ? 'checked' : ''}> Remember me</label>`
  return page('Log in', form('/login', fields, 'Log in'))
}

export function confirmPage(error) {
  const fields = `<p>Enter your password, and then repeat the action.</p>
    ${message('alert', error)}${password('Password', 'password')}`
  return page('Confirm that it is you', form('/confirm', fields, 'Confirm'))
}

function deviceItem({ name, idleMs, handle, isCurrent }) {
  const minutes = Math.round(idleMs / 60_000)
  const use = isCurrent ? 'This device' : `Last used ${minutes === 0 ? 'just now' : `${minutes} min ago`}`
  const end = isCurrent ? '' : form('/devices/end', `<input type="hidden" name="handle" value="${handle}">`, 'End')
  return `<li><div>${escaped(name)}<small>${use}</small></div>${end}</li>`
}

export function accountPage(user, devices, isComplete, { error, notice, deviceError } = {}) {
  const fields = `${message('alert', error)}${message('status', notice)}
    ${password('Current password', 'current')}
    ${password('New password', 'password', `autocomplete="new-password" minlength="${PASSWORD_LENGTH_MIN}"`)}`
  return page(
    `Account of ${user}`,
    `<header><p role="status" id="socket">Connecting</p>${form('/logout', '', 'Log out')}</header>
    <h2>Devices</h2>
    ${message('alert', deviceError)}
    <ul>${devices.map(deviceItem).join('')}</ul>
    ${isComplete ? '' : '<p>Some devices may be missing. Try again later.</p>'}
    <h2 id="password">Password</h2>
    ${form('/password#password', fields, 'Change')}
    <script src="/socket.io/socket.io.js"></script>
    <script>
      const show = text => () => (document.getElementById('socket').textContent = text)
      io({ transports: ['websocket'] }).on('connect', show('Online')).on('disconnect', show('Disconnected'))
    </script>`,
  )
}
