# The make targets of .ci/run, side by side.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: |
            3.12
            3.15
      - uses: actions/setup-python@v7  # the last one is python3
        with:
          python-version-file: .python-version
      - run: make check
      - run: make site
      # Ubuntu's AppArmor denies ordinary users the namespaces of the strict sandbox, which .ci/installs tests.
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/installs
      - run: make test-python

  test:
    strategy:
      fail-fast: false
      matrix:
        target: [test, test-extended, test-engines]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: debian:12
      options: --privileged --init  # the strict sandbox needs namespaces
    env:
      CHECK_SUITE: "1"
    steps:
      - run: apt-get update -qq && apt-get install -y -qq bzip2 ca-certificates curl git make
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0  # a test reads the manual of the last release
      - run: git config --global safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: .ci/tools compilers
      - run: |
          python=$(.ci/tools python "$(cat .python-version)" /usr/local/lib/toolchains/python)
          echo "PYTHON=$python" >>"$GITHUB_ENV"
      - run: .ci/tools programs /opt/programs && echo /opt/programs/bin >>"$GITHUB_PATH"
      - run: make ${{ matrix.target }}

  native:
    strategy:
      fail-fast: false
      matrix:
        system: [macos-latest, windows-latest]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - run: python -m pip install . pytest
      - run: python -m pytest tests/systems/native
