# Each push runs check, test and test-compat. The long tier runs every night, one job for each part.
name: tests

on:
  push:
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  python-only:
    name: make ${{ matrix.target }}
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        target: [check, test]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The version comes from the history.
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
      - run: make ${{ matrix.target }}

  compat:
    name: make test-compat
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
      # Root installs the system packages and creates the network namespaces.
      - run: sudo env "PATH=$PATH" CI=true make test-compat

  long:
    name: make test-long PART=${{ matrix.part }}
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        part:
          - simulation
          - durability
          - faults
          - zookeeper
          - etcd
          - clients
          - external
          - external-differential
          - external-clients
          - compose
          - kubernetes
          - tools
          - packaging
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
      - run: sudo env "PATH=$PATH" CI=true make test-long PART=${{ matrix.part }}
