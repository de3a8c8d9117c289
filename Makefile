# make run: the server on 127.0.0.1:2181.  make test: the tests that need only Python.  docs/testing.md lists the other tiers.
# Both need Python 3.11 or later and make.

# One `command -v` for each name, because Debian's sh checks only its first argument.
PYTHON ?= $(firstword $(foreach name,python3.11 python3.12 python3.13 python3.14 python3,$(shell command -v $(name) 2>/dev/null)))
VENV := .venv
BIN := $(VENV)/bin
ADDRESS ?= 127.0.0.1:2181
DATA_DIR ?= .zkbridge-data
LOG_LEVEL ?= info
# For the test tiers: PART selects parts by name, and SCALE replaces the tier's factor for seeds, kills and operations.
PART ?=
SCALE ?=
PYTEST_WORKERS ?=
PYTEST_ARGS ?=
BENCH_ARGS ?=
FAULTS_ARGS ?=
SEEDS ?= 1000
FIRST ?= 1

# `run` and `bench` use a wheel that is installed here; see docs/build.md. `run` starts on the plain build and compiles in
# the background for the next start. COMPILED=1 waits for the compiler, as `bench` does. PURE=1 never compiles.
RUN_VENV := .venv-run
PURE ?=
COMPILED ?=

.PHONY: run ensemble run-venv wheels dev peers format lint check test test-compat test-long test-external simulate torture bench bench-etcd clean

run:
	@$(PYTHON) -m zkbridge.packaging.prerequisites venv
	@exec $(PYTHON) -m zkbridge.packaging.serve $(if $(filter-out 0,$(PURE)),--pure,$(if $(filter-out 0,$(COMPILED)),--compiled)) \
		$(RUN_VENV) -- serve --data-dir $(DATA_DIR) --client-addr $(ADDRESS) --log-level $(LOG_LEVEL)

# An ensemble of three servers on this machine, for trying out failover. Their logs are beside their data.
ensemble:
	@$(PYTHON) -m zkbridge.packaging.prerequisites venv
	@exec $(PYTHON) -m zkbridge.packaging.ensemble $(RUN_VENV) $(DATA_DIR)-ensemble $(if $(filter-out 0,$(PURE)),--pure)

# Both wheels for this Python and platform, in dist/.
wheels:
	@$(PYTHON) -m zkbridge.packaging.prerequisites venv compiler headers
	@$(PYTHON) -m zkbridge.packaging.wheels pure dist
	@$(PYTHON) -m zkbridge.packaging.wheels compiled dist

run-venv:
	@$(PYTHON) -m zkbridge.packaging.prerequisites venv
	@$(PYTHON) -m zkbridge.packaging.run_environment $(RUN_VENV) $(if $(filter-out 0,$(PURE)),--pure)

$(BIN)/python:
	$(PYTHON) -m zkbridge.packaging.prerequisites venv
	$(PYTHON) -m venv $(VENV)
	$(BIN)/python -m pip install -q --upgrade "pip>=25.1"

$(VENV)/.dev: $(BIN)/python pyproject.toml
	$(BIN)/python -m pip install -q --upgrade "pip>=25.1"
	$(BIN)/python -m pip install -q -e . --group dev
	touch $@

dev: $(VENV)/.dev

peers: $(VENV)/.dev
	$(BIN)/python -m integration.peers.prefetch

format: $(VENV)/.dev
	$(BIN)/ruff check --fix-only --select I .
	$(BIN)/ruff format .

lint: $(VENV)/.dev
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	$(BIN)/mypy
	$(BIN)/lint-imports --no-logo

# tests/tiers.py says which tests each tier holds.
tier = $(BIN)/python -m tests.run_tier $(1) $(if $(SCALE),--scale $(SCALE)) $(if $(PYTEST_WORKERS),--workers $(PYTEST_WORKERS)) -- $(PYTEST_ARGS)

check: lint
	$(call tier,check $(PART))

test: lint
	$(call tier,test $(PART))

test-compat: $(VENV)/.dev
	$(call tier,compat $(PART))

test-long: $(VENV)/.dev
	$(call tier,long $(PART))

# The long tier's parts for servers on a real etcd; ZKBRIDGE_TEST_ETCD_MEMBERS=3 gives that etcd three members.
test-external: $(VENV)/.dev
	$(call tier,long external external-differential external-clients)

# Simulates complete servers under faults, on virtual time. A failing seed prints its trace.
simulate: $(VENV)/.dev
	$(BIN)/python -m tests.simulation.system.run --seeds $(SEEDS) --first $(FIRST)

# Injects faults into real servers until stopped; needs root. FAULTS_ARGS="--system bridge" selects one kind of system.
# "--earlier DIR" switches members to the build in that checkout and back, as in an upgrade.
torture: $(VENV)/.dev
	$(BIN)/python -m integration.peers.prefetch zookeeper etcd go-tools system-tools
	$(BIN)/python -m integration.faults.run $(FAULTS_ARGS)

# BENCH_ARGS="--against DIR" also measures the build in another checkout, where `make run-venv` must have run.
bench: $(VENV)/.dev run-venv
	$(BIN)/python -m integration.peers.prefetch zookeeper go-tools
	ZKBRIDGE_TEST_PYTHON=$(CURDIR)/$(RUN_VENV)/bin/python $(BIN)/python -m integration.bench.run --nodes 1000000 $(BENCH_ARGS)

bench-etcd: $(VENV)/.dev run-venv
	$(BIN)/python -m integration.peers.prefetch etcd go-tools
	ZKBRIDGE_TEST_PYTHON=$(CURDIR)/$(RUN_VENV)/bin/python $(BIN)/python -m integration.bench.etcd_run $(BENCH_ARGS)

clean:
	rm -rf $(VENV) $(RUN_VENV) build dist $(DATA_DIR) $(DATA_DIR)-ensemble .mypy_cache .ruff_cache .pytest_cache .hypothesis .import_linter_cache
