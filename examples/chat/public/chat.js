const $ = id => document.getElementById(id)
// With `textContent`, names and messages never become HTML.
const element = (tag, textContent, more) => Object.assign(document.createElement(tag), { textContent }, more)

const socket = io({ transports: ['websocket'], auth: { room: new URLSearchParams(location.search).get('room') } })

function show(view) {
  for (const id of ['login', 'chat']) $(id).hidden = id !== view
}

socket.on('welcome', ({ user, room, rooms, pid }) => {
  const link = name => element('a', `# ${name}`, { href: `?room=${name}`, ariaCurrent: name === room ? 'page' : null })
  $('rooms').replaceChildren(...rooms.map(link))
  $('room').textContent = `# ${room}`
  $('status').textContent = `${user} on process ${pid}`
  show('chat')
})
socket.on('online', users => $('online').replaceChildren(...users.map(user => element('li', user))))
socket.on('refused', why => ($('notice').textContent = why))
socket.on('said', ({ user, text, pid }) => {
  const line = element('p')
  line.append(element('b', user), element('small', `from process ${pid}`), element('span', text))
  $('messages').append(line)
  line.scrollIntoView()
})

// A socket stays active, and reconnects, unless the server has refused or ended its login.
for (const event of ['disconnect', 'connect_error']) {
  socket.on(event, () => {
    $('status').textContent = 'Reconnecting…'
    if (!socket.active) show('login')
  })
}

$('say').addEventListener('submit', event => {
  event.preventDefault()
  socket.emit('say', $('text').value)
  $('text').value = $('notice').textContent = ''
})
