# make setup | demo | quick | test | test-all | test-SUITE | soak | check | format | proto | dist | deb
# Distributions compile Python with optimizations, version managers often do not: then everything takes a third longer.
PYTHON ?= $(shell /usr/bin/python3 -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 11))' 2>/dev/null && echo /usr/bin/)python3
VENV := .venv
BIN := $(VENV)/bin
STAMP := $(VENV)/.installed
PYTEST ?= $(BIN)/python -m pytest

.PHONY: setup demo quick test test-all test-ci test-extended test-rest test-console test-databases test-packages test-recipes test-hosting test-contracts test-labs test-units test-simulations test-storage test-debian-13 test-newest test-oldest power-cut basic units computed machines sensitive undisturbed data-faults beside-keepalived database-gaps mariadb-gaps soak check format proto dist test-dist deb clean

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
	$(PYTEST) -q -n 2 -m "not long" tests/unit

# What needs only Python, make and git, and does not take long (tests/parts.py).
test: check basic

basic: setup
	$(PYTEST) -q -n 2 --dist worksteal --part basic

# Everything. tests/suites.py says what .ci/run leaves out.
test-all:
	@failed=0; for step in test test-ci test-extended test-newest test-oldest test-debian-13 test-dist; do \
		.ci/timed $(MAKE) --no-print-directory --keep-going $$step || failed=1; \
	done; exit $$failed

# Tests with machines wait much, so other tests run beside them. Beside those that are sensitive to delays, only the
# lowest priority is allowed. The logs of a failed lab are long, so all failures are repeated at the end.
SIDE_BY_SIDE = .ci/timed $(MAKE) --no-print-directory --keep-going --jobs 2 --output-sync PART=--part=$(@:test-%=%)
test-ci test-extended test-rest: setup
	@export VIGIL_TEST_FAILURES=$$(mktemp); failed=0; \
	$(SIDE_BY_SIDE) machines units || failed=1; \
	$(SIDE_BY_SIDE) sensitive computed || failed=1; \
	cat "$$VIGIL_TEST_FAILURES"; rm "$$VIGIL_TEST_FAILURES"; exit $$failed

# pytest ends with 5 if a part has no test in these folders.
OR_NONE := || test $$? = 5
IN_LABS := -n 4 --dist loadfile --no-loadscope-reorder -m "not undisturbed"

units: setup
	$(PYTEST) -q $(PART) tests/unit $(OR_NONE)

computed test-simulations: setup
	$(BIN)/python tests/spare_time.py $(PYTEST) -q $(PART) -n 2 --dist worksteal --timeout 1800 tests/scenarios tests/properties tests/simulation

machines: setup
	$(PYTEST) -q $(PART) $(IN_LABS) tests/integration tests/contracts

sensitive: setup
	@$(MAKE) --no-print-directory --keep-going --jobs 1 undisturbed test-storage

undisturbed: setup
	$(PYTEST) -q $(PART) -m undisturbed tests/integration $(OR_NONE)

# The suites of tests/suites.py.
test-console test-databases test-packages test-recipes test-hosting test-contracts: setup
	$(PYTEST) -q --suite $(@:test-%=%) $(IN_LABS) tests/integration tests/contracts

test-labs: setup undisturbed
	$(PYTEST) -q --suite labs $(IN_LABS) tests/integration

test-units: setup
	$(PYTEST) -q --suite units -n 2 --dist worksteal tests/unit

# DRBD, NFS and shared disks in emulated machines (docs/internals/testing.md).
test-storage: setup
	$(PYTEST) -v --tb=short $(PART) --durations 0 tests/storage

# The scenario of test-storage that .ci/run has.
power-cut:
	@$(MAKE) --no-print-directory test-storage PART=--part=ci

# The quick tests on the newest Python, from another build than Debian's.
test-newest: setup
	.ci/newest-python

# The packages, the takeover, crmsh and pcs on Debian 13, and the RPMs.
test-debian-13: setup
	.ci/debian-13
	$(PYTEST) -q tests/debian_13

# An installation with the lower bounds of pyproject.toml.
test-oldest: setup
	.ci/oldest-libraries

# Further seeds of all scopes on all cores, each for a third of MINUTES, from SEED on; fails when a checker did.
MINUTES ?= 10
SEED ?= 1000001
soak: setup
	@minutes=$$(echo "$(MINUTES)" | awk '{ print $$1 / 4 }'); failed=0; \
	for scope in membership cluster edits meddling; do \
		echo "$$scope: $$minutes minutes, from seed $(SEED) on"; \
		$(BIN)/python -m crm.simulator --scope $$scope --minutes $$minutes --jobs 0 --seeds $(SEED) || failed=1; \
	done; exit $$failed

# Random faults around a database (docs/internals/data-faults.md).
WITH_LABS := env -u PYTHONDONTWRITEBYTECODE -u PYTHONUNBUFFERED PYTHONPATH=tests/integration:tests $(BIN)/python
data-faults: setup
	$(WITH_LABS) -m data_faults $(or $(OPTIONS),postgresql)

# Generated configurations under keepalived and under Vigil (docs/guide/keepalived.md).
beside-keepalived: setup
	$(WITH_LABS) -m beside_keepalived $(OPTIONS)

# PostgreSQL's gaps with Vigil and with Patroni. Needs Debian's etcd-server.
PATRONI := $(VENV)/patroni/bin/patroni
database-gaps: setup $(PATRONI)
	$(WITH_LABS) benchmarks/database_gaps.py --patroni $(PATRONI) $(OPTIONS)

mariadb-gaps: setup
	$(WITH_LABS) benchmarks/mariadb_gaps.py $(OPTIONS)

$(PATRONI):
	$(PYTHON) -m venv $(VENV)/patroni
	$(VENV)/patroni/bin/pip install --quiet 'patroni[etcd3,psycopg2-binary]==4.1.6'

.PHONY: site
site: setup
	install/site
	@echo "Open file://$(CURDIR)/build/site/index.html"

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

# The self-contained packages. ARCH=amd64 and FORMATS=deb choose among them.
dist: setup
	install/dist

# These packages on Debian 11, 12 and 13, and under QEMU.
test-dist: setup
	for release in 11 12 13; do .ci/debian-root $$release || exit; done
	$(PYTEST) -q tests/portable

# The packages for the Python of this system.
deb: setup
	install/deb/build
	install/deb/build-pacemaker

clean:
	rm -rf $(VENV) build dist *.egg-info .pytest_cache .mypy_cache .ruff_cache .hypothesis
