name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 4 * * *"
  workflow_dispatch:
    inputs:
      seed:
        description: The TEST_SEED of the full checks. By default it follows from the date.

permissions:
  contents: read

# Each change gets the quick checks. The full checks run nightly with new seeds, in one job for each group of `.ci/run`.
# The tests need Debian's packages, and privileges to create network namespaces.
# The runner and the container are fixed releases, and Debian's packages follow the container's. `.ci/run` pins the other packages.
# With `--no-skip`, a step that cannot get what it needs fails.
jobs:
  quick:
    name: Quick checks
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      image: node:26.15.1-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/setup
      - run: .ci/run --no-skip

  laptop:
    name: The README's commands (${{ matrix.system }})
    strategy:
      fail-fast: false
      matrix:
        system: [windows-2025, macos-15]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 26.15.1
      - run: npm cit
      # PowerShell would drop a `--` without quotes.
      - if: ${{ !cancelled() }}
        run: npm run demo "--" --exit

  plan:
    name: Choose the seed and list the groups
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      groups: ${{ steps.plan.outputs.groups }}
      seed: ${{ steps.plan.outputs.seed }}
    steps:
      - uses: actions/checkout@v4
      - id: plan
        shell: bash
        env:
          SEED: ${{ inputs.seed }}
        # A step uses seeds in a row, so the nights are far apart. A prime distance also changes each remainder.
        run: |
          groups=$(.ci/run --list | cut -d : -f 1 | jq --raw-input --null-input --compact-output '[inputs] - ["quick"]')
          day=$(($(date +%s) / 86400))
          printf 'groups=%s\nseed=%s\n' "$groups" "${SEED:-$((day * 10007))}" | tee --append "$GITHUB_OUTPUT"

  full:
    name: Full checks (${{ matrix.group }}, TEST_SEED=${{ needs.plan.outputs.seed }})
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        group: ${{ fromJSON(needs.plan.outputs.groups) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      image: node:26.15.1-bookworm
      options: --privileged --init
    env:
      TEST_SEED: ${{ needs.plan.outputs.seed }}
    steps:
      - uses: actions/checkout@v4
        with:
          # The tests of mixed versions build earlier commits.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - run: npm ci --no-audit --no-fund
      - run: .ci/run --no-skip full ${{ matrix.group }}

  # The private details that CONTRIBUTING.md lists, against the latest releases of Node, the libraries and our dependencies.
  # The packages and tests come from that page's table and from package.json.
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
          packages=$(node dist/test/upstream/latest.js packages)
          tests=$(node dist/test/upstream/latest.js tests)
          npm install --no-save --ignore-scripts --legacy-peer-deps $packages
          npx ava --concurrency 1 $tests
      - name: The quick tests with the latest dependencies
        if: ${{ !cancelled() }}
        run: npx ava
