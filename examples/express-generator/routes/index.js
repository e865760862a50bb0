const express = require('express')
const passport = require('passport')

const router = express.Router()

router.get('/', (req, res) => {
  res.send(req.user ? `${req.user.name} is logged in\n` : 'not logged in\n')
})

router.post('/login', passport.authenticate('local'), (req, res) => {
  res.send(`hello ${req.user.name}\n`)
})

router.post('/logout', (req, res, next) => {
  req.logout(error => (error ? next(error) : res.send('bye\n')))
})

module.exports = router
