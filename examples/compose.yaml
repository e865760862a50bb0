# Three servers that share their sessions, with Docker Compose.
#
#   npm ci && npm pack --pack-destination examples        # in the repository: puts the package beside this file
#   cd examples
#   export CLUSTER_SECRET=$(openssl rand -base64 32)
#   docker compose up --build
#   curl -c jar -b jar localhost:8080                     # then with 8081 and 8082: the counter goes on
#
# The containers share a volume, so the sessions also survive a crash of all, and "docker compose up", which replaces them together.
#
# Tested: container.mjs with this environment, on two hosts with a DNS server. No container was started from this file.
services:
  shop:
    image: shop:1
    build:
      context: .
      dockerfile_inline: |
        FROM node:26-slim
        WORKDIR /app
        COPY tribeline-*.tgz container.mjs ./
        RUN npm init -y && npm install ./tribeline-*.tgz express classic-level
        RUN mkdir /sessions && chown node /sessions
        USER node
        CMD ["node", "container.mjs"]
    deploy:
      replicas: 3
    environment:
      CLUSTER_SECRET: ${CLUSTER_SECRET:?Set it to the output of "openssl rand -base64 32"}
      # The name of the service leads to the addresses of all its containers. In Swarm it is tasks.shop:4000.
      CLUSTER_DNS: shop:4000
      SESSION_DIR: /sessions
    volumes:
      - sessions:/sessions
    restart: unless-stopped
    ports:
      - 8080-8082:8080
    healthcheck:
      test: [CMD, node, -e, "fetch('http://localhost:8080/ready').then(({ ok }) => process.exit(ok ? 0 : 1))"]
      interval: 5s
    # A server that stops finishes its requests and hands over what only it has. By default, this takes at most 25 seconds,
    # and a cleanup 10 more. It takes longer only while another server fetches its last copies.
    stop_grace_period: 40s
volumes:
  sessions:
