name: Set up
description: Installs what `.ci/run` expects to find.

runs:
  using: composite
  steps:
    - run: git config --global --add safe.directory "$PWD"
      shell: bash
    # For the other versions of Node, Valkey and MongoDB.
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-version: 2.9.0-0
        init-shell: none
