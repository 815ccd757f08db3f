# make setup | demo | quick | test | soak | check | format | proto | deb
# Distributions compile Python with optimizations, version managers often do not: then everything takes a third longer.
PYTHON ?= $(shell /usr/bin/python3 -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 11))' 2>/dev/null && echo /usr/bin/)python3
VENV := .venv
BIN := $(VENV)/bin
STAMP := $(VENV)/.installed
PYTEST ?= $(BIN)/python -m pytest

.PHONY: setup demo quick test units computed machines undisturbed soak check format proto deb clean
.NOTPARALLEL:

setup: $(STAMP)

$(STAMP): constraints.txt pyproject.toml
	@test -x $(BIN)/python || $(PYTHON) -m venv $(VENV)
	@echo "Installing Vigil and what it needs into $(VENV) ..."
	@$(BIN)/python -m pip install --quiet --disable-pip-version-check -c constraints.txt -e '.[dev]'
	@$(BIN)/python -m crm.warm.build
	@touch $@

demo: setup
	@$(BIN)/crm lab demo

# The unit tests that start no daemons and wait for nothing. Run them after each change.
quick: setup
	$(PYTEST) -q -n 2 -m "not slow" tests/unit

# Tests with machines wait half of the time. So the checks, scenarios and simulations run beside them at the lowest
# priority. Some unit tests start daemons, so they keep the normal priority. The output of both comes last.
# Tests that are sensitive to delays run after the unit tests and all other tests with machines.
test: setup
	@failed=0; said=$$(mktemp); of_units=$$(mktemp); export VIGIL_TEST_FAILURES=$$(mktemp); \
	$(BIN)/python tests/spare_time.py $(MAKE) --no-print-directory --keep-going check computed > "$$said" 2>&1 & beside=$$!; \
	$(MAKE) --no-print-directory units UNIT_WORKERS=0 > "$$of_units" 2>&1 & units=$$!; \
	$(MAKE) --no-print-directory machines || failed=1; \
	wait $$units || failed=1; \
	$(MAKE) --no-print-directory undisturbed || failed=1; \
	wait $$beside || failed=1; \
	cat "$$of_units" "$$said" "$$VIGIL_TEST_FAILURES"; rm -f "$$of_units" "$$said" "$$VIGIL_TEST_FAILURES"; \
	exit $$failed

UNIT_WORKERS ?= 2
units: setup
	$(PYTEST) -q -n $(UNIT_WORKERS) tests/unit

computed: setup
	$(PYTEST) -q -n 2 --timeout 1800 tests/scenarios tests/properties tests/simulation

machines: setup
	$(PYTEST) -q -n 4 --dist loadfile --no-loadscope-reorder -m "not undisturbed" tests/integration tests/contracts

undisturbed: setup
	$(PYTEST) -q -m undisturbed tests/integration

# Further seeds of all scopes on all cores, each for a third of MINUTES, from SEED on; fails when a checker did.
MINUTES ?= 10
SEED ?= 1000001
soak: setup
	@minutes=$$(echo "$(MINUTES)" | awk '{ print $$1 / 3 }'); failed=0; \
	for scope in membership cluster edits; do \
		echo "$$scope: $$minutes minutes, from seed $(SEED) on"; \
		$(BIN)/python -m crm.simulator --scope $$scope --minutes $$minutes --jobs 0 --seeds $(SEED) || failed=1; \
	done; exit $$failed

# The code of cluster.proto, for clients and gateway.
proto: setup
	$(BIN)/python -m grpc_tools.protoc -I. --python_out=. --pyi_out=. crm/gateway/proto/cluster.proto

check: setup
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	$(BIN)/mypy
	MYPYPATH=tests/scenarios/policy $(BIN)/mypy --explicit-package-bases tests/scenarios/policy

format: setup
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix .

deb: setup
	install/deb/build

clean:
	rm -rf $(VENV) build dist *.egg-info .pytest_cache .mypy_cache .ruff_cache .hypothesis
