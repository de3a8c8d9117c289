# Builds and tests the wheels of a release: compiled ones for CPython 3.11 to 3.14 on Linux, and the plain one.
name: wheels

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  compiled:
    name: compiled, ${{ matrix.runner }}
    runs-on: ${{ matrix.runner }}
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The version is computed from the history and the tags.
      # pyproject.toml lists the Python versions and the tests for each wheel.
      - uses: pypa/cibuildwheel@v4.3.5
        with:
          output-dir: dist
      - uses: actions/upload-artifact@v4
        with:
          name: wheels-${{ matrix.runner }}
          path: dist/*.whl

  plain:
    runs-on: ubuntu-24.04
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.12", "3.13", "3.14"]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The version is computed from the history and the tags.
      - uses: actions/setup-python@v5
        with:
          python-version: ${{ matrix.python }}
      - run: python -m zkbridge.packaging.wheels pure dist
      - run: python -m pip install dist/*.whl pytest pytest-timeout hypothesis
      # The tests run in a folder without the sources, so they import the wheel.
      - run: |
          mkdir try
          cp -r tests pyproject.toml try
          cd try
          zkbridge --version
          python -m pytest -q tests/property --ignore=tests/property/jute tests/unit/zkbridge/tree tests/unit/zkbridge/plan tests/unit/zkbridge/watches tests/unit/etcdcore/mvcc tests/unit/etcdcore/raft tests/unit/etcdcore/http2
      - uses: actions/upload-artifact@v4
        if: matrix.python == '3.11'
        with:
          name: wheels-plain
          path: dist/*.whl

  # Lists the dependencies in CycloneDX format, from a new environment with only the plain wheel installed.
  sbom:
    needs: plain
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: wheels-plain
          path: dist
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
      - run: |
          python -m venv installed
          installed/bin/python -m pip install dist/*.whl
          python -m pip install "cyclonedx-bom>=7,<8"
          cyclonedx-py environment --output-format JSON --output-file zkbridge.cdx.json installed/bin/python
      - uses: actions/upload-artifact@v4
        with:
          name: sbom
          path: zkbridge.cdx.json
