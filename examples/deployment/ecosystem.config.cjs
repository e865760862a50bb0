// Start with "pm2 start ecosystem.config.cjs", and deploy with "pm2 reload ecosystem.config.cjs".
// The application must call drainOnSignal(), and pass `persist: process.env.SESSION_DIR`, which needs the package classic-level.
// Set CLUSTER_SECRET and SESSION_SECRET in the environment.
const { homedir } = require('node:os')

module.exports = {
  apps: [
    {
      name: 'shop',
      script: 'app.js',
      // Keeps the sessions if all instances crash or restart. The folder is outside the release, so that deployments keep it.
      env: { SESSION_DIR: process.env.SESSION_DIR ?? `${homedir()}/.local/state/shop/sessions` },
      // Only in cluster mode does PM2 start the new process before it stops the old one.
      exec_mode: 'cluster',
      instances: 4,
      // How long the new process may take to listen. Then PM2 stops the old one regardless. Default: 3000.
      listen_timeout: 30000,
      // How long the old process may take to finish its requests and hand its sessions over. Default: 1600.
      kill_timeout: 40000,
    },
  ],
}
