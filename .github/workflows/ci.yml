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

# `.ci/run` puts each of its steps into one of four groups, and each group has a job here.
# The tests need Debian's packages, and privileges to create network namespaces.
# The runner and the container are fixed releases, and Debian's packages follow the container's. `.ci/run` pins the other packages.
# With `--no-skip`, a step that cannot get what it needs fails.
jobs:
  static:
    name: Lint and types
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container:
      image: node:20.20.2-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/setup
      - run: .ci/run --no-skip static

  versions:
    name: List the Node versions
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        shell: bash
        run: |
          names=$(.ci/run --list tests | jq --raw-input --null-input --compact-output '[inputs]')
          echo "steps=$names" >>"$GITHUB_OUTPUT"

  # The step `test` uses the Node of the container.
  tests:
    name: Tests (${{ matrix.step == 'test' && 'node20' || matrix.step }})
    needs: versions
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.versions.outputs.steps) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      image: node:20.20.2-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          # The tests of mixed versions build earlier commits.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - run: .ci/run --no-skip ${{ matrix.step }}

  integration:
    name: Integration
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: node:20.20.2-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          # The tests of mixed versions build earlier commits.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - run: .ci/run --no-skip integration

  simulation:
    name: Simulation
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: node:20.20.2-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          # The tests of mixed versions build earlier commits.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - run: .ci/run --no-skip simulation

  # The private details that CONTRIBUTING.md lists, against the latest releases of Node and the libraries.
  # Only this job is not pinned.
  latest:
    name: Latest releases
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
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
          NPM_BEFORE=$(date -u +%FT%TZ) .ci/run --no-skip frameworks
      # Without another build, so that a changed type cannot keep the tests from running.
      - name: Node and the other libraries
        if: ${{ !cancelled() }}
        run: |
          npm install --no-save --ignore-scripts --legacy-peer-deps \
            {fastify,@fastify/session,koa-session,@hono/node-server,redis,pg,classic-level,msgpackr,session-file-store}@latest
          npx ava 'dist/test/upstream/*.test.js' dist/test/postgres/upstream.test.js dist/test/redis/servers.test.js
