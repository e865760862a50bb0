# One container whose sessions survive a crash, "docker compose up --build" and a reboot. Put tribeline-*.tgz beside this file.
services:
  shop:
    build:
      context: .
      dockerfile_inline: |
        FROM node:26-slim
        WORKDIR /app
        COPY tribeline-*.tgz single-host.mjs ./
        RUN npm init -y && npm install ./tribeline-*.tgz express classic-level
        RUN mkdir /sessions && chown node /sessions
        USER node
        # Without a shell in between, so that the process gets SIGTERM.
        CMD ["node", "single-host.mjs"]
    environment:
      CLUSTER_SECRET: ${CLUSTER_SECRET:?Set it to the output of "openssl rand -base64 32"}
      SESSION_DIR: /sessions
    volumes:
      - sessions:/sessions
    ports:
      - 8080:8080
    restart: unless-stopped
    stop_grace_period: 40s
volumes:
  sessions:
