const escaped = text => text.replace(/[&<>"']/g, character => `&#${character.charCodeAt(0)};`)

const page = (title, body) => `<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width">
<title>${escaped(title)}</title>
<style>
  body { font: 1rem/1.5 system-ui; max-width: 36rem; margin: 2rem auto; padding: 0 1rem; overflow-wrap: anywhere }
  label, li { display: block; margin: 0.75rem 0 }
  ul { padding: 0 }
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
  if (isCurrent) return `<li>${escaped(name)}<br><b>This device</b></li>`
  const end = form('/devices/end', `<input type="hidden" name="handle" value="${handle}">`, 'End')
  return `<li>${escaped(name)}<br>Last used ${Math.round(idleMs / 60_000)} min ago ${end}</li>`
}

export function accountPage(user, devices, isComplete) {
  return page(
    `Account of ${user}`,
    `<p role="status" id="socket">Connecting</p>
    ${form('/logout', '', 'Log out')}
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
