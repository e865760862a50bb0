/**
 * An application in the layout of express-generator, with Passport. Only the marked lines differ from one with express-session.
 * Copy the package file into this folder, and install it: npm install ./tribeline-*.tgz
 * Set CLUSTER_SECRET and SESSION_SECRET in all terminals, each to one output of "openssl rand -base64 32".
 * Start, in two terminals: PORT=8080 npm start
 *                          PORT=8081 npm start
 * Log in with "curl -c jar -b jar -d 'username=ann&password=tea' localhost:8080/login", and kill that server.
 * "curl -b jar localhost:8081" still knows ann, until you run "npx --no tribeline logout ann --group shop".
 */
const express = require('express')
const passport = require('passport')
const LocalStrategy = require('passport-local')
const session = require('tribeline/express-session') // CHANGED from 'express-session'
const { readSecrets, sharedCluster } = require('tribeline') // ADDED
const routes = require('./routes/index')

// A real application has a database, with hashes of the passwords.
const users = [{ name: 'ann', password: 'tea' }]

passport.use(
  new LocalStrategy((name, password, done) => {
    done(null, users.find(user => user.name === name && user.password === password) ?? false)
  }),
)
passport.serializeUser((user, done) => done(null, user.name))
passport.deserializeUser((name, done) => done(null, users.find(user => user.name === name) ?? false))

const cluster = sharedCluster({ group: 'shop', secret: readSecrets(process.env.CLUSTER_SECRET) }) // ADDED
cluster.drainOnSignal() // ADDED
const app = express()
app.use(express.urlencoded({ extended: false }))
app.use(
  session({
    cluster, // CHANGED from `store`
    secret: process.env.SESSION_SECRET,
    resave: false,
    saveUninitialized: false,
  }),
)
app.use(passport.session())
app.use('/', routes)

module.exports = app
