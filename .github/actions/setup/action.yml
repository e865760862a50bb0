name: Set up
description: Installs what `.ci/run` expects to find.

runs:
  using: composite
  steps:
    - run: git config --global --add safe.directory "$PWD"
      shell: bash
    # For Valkey, MongoDB, Deno and Kubernetes.
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-version: 2.9.0-0
        init-shell: none
