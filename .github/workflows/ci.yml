name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

# The tests need Debian's packages, and privileges to create network namespaces.
jobs:
  all:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 120
    container:
      image: node:20-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          # The rolling upgrade tests build earlier commits.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$PWD"
      # For the other versions of Node, and Valkey.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/run

  # The private details that CONTRIBUTING.md lists, against the latest releases of Node and the libraries.
  latest:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 45
    container:
      image: node:current
      options: --privileged --init
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v4
      - run: apt-get update && apt-get install -y --no-install-recommends postgresql redis-server
      - run: npm ci
      - name: Next.js
        run: |
          npm pkg set dependencies.next=latest --prefix examples/next
          .ci/run frameworks
      # Without another build, so that a changed type cannot keep the tests from running.
      - name: Node and the other libraries
        if: ${{ !cancelled() }}
        run: |
          npm install --no-save --ignore-scripts --legacy-peer-deps \
            {fastify,@fastify/session,koa-session,@hono/node-server,redis,pg,classic-level,msgpackr,session-file-store}@latest
          npx ava 'dist/test/upstream/*.test.js' dist/test/postgres/upstream.test.js dist/test/redis/servers.test.js
