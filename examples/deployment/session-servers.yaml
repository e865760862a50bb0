# Three session servers: docker compose -f session-servers.yaml up. The image must have the package installed in /app.
services:
  sessions:
    image: shop:1
    # Without npx, which does not forward SIGTERM.
    command: node_modules/.bin/tribeline server --group shop --secret-file /run/secrets/cluster --dns sessions:4000 --no-disk --health-port 8080
    deploy:
      replicas: 3
    secrets: [cluster]
    healthcheck:
      test: [CMD, node, -e, "fetch('http://127.0.0.1:8080/ready').then(({ ok }) => process.exit(ok ? 0 : 1))"]
    restart: on-failure
    init: true
    stop_grace_period: 640s
secrets:
  cluster:
    file: ./cluster-secret
