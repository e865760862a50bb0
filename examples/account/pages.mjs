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
  small, [role="status"] { display: block; margin: 0; color: #59636e }
  [role="alert"] { color: #b42318 }
</style>
<h1>${escaped(title)}</h1>
${body}`

const form = (action, fields, button) =>
  `<form method="post" action="${action}">${fields}<button>${button}</button></form>`
const password = (label, name, use = 'current') =>
  `<label>${label} <input type="password" name="${name}" autocomplete="${use}-password" required></label>`
const failure = hasFailed => (hasFailed ? '<p role="alert">That is wrong, or there were too many attempts.</p>' : '')

export function loginPage(hasFailed = false) {
  const fields = `<label>Name <input name="user" autocomplete="username" required></label>
    ${password('Password', 'password')}
    <label><input type="checkbox" name="remember"> Remember me</label>`
  return page('Log in', failure(hasFailed) + form('/login', fields, 'Log in'))
}

export function confirmPage(hasFailed = false) {
  const fields = `<p>Enter your password, and then repeat the action.</p>${password('Password', 'password')}`
  return page('Confirm that it is you', failure(hasFailed) + form('/confirm', fields, 'Confirm'))
}

function deviceItem({ name, idleMs, handle, isCurrent }) {
  const minutes = Math.round(idleMs / 60_000)
  const use = isCurrent ? 'This device' : `Last used ${minutes === 0 ? 'just now' : `${minutes} min ago`}`
  const end = isCurrent ? '' : form('/devices/end', `<input type="hidden" name="handle" value="${handle}">`, 'End')
  return `<li><div>${escaped(name)}<small>${use}</small></div>${end}</li>`
}

export function accountPage(user, devices, isComplete) {
  return page(
    `Account of ${user}`,
    `<header><p role="status" id="socket">Connecting</p>${form('/logout', '', 'Log out')}</header>
    <h2>Devices</h2>
    <ul>${devices.map(deviceItem).join('')}</ul>
    ${isComplete ? '' : '<p>Some devices may be missing. Try again later.</p>'}
    <h2>Password</h2>
    ${form('/password', password('Current password', 'current') + password('New password', 'password', 'new'), 'Change')}
    <script src="/socket.io/socket.io.js"></script>
    <script>
      const show = text => () => (document.getElementById('socket').textContent = text)
      io({ transports: ['websocket'] }).on('connect', show('Online')).on('disconnect', show('Disconnected'))
    </script>`,
  )
}
