# `make help` lists the targets that people type: those with `##` in their rule.
# PYTHON names the Python for a new .venv. Without it, install/venv takes python3.15, or else fetches it.
VENV := .venv
BIN := $(VENV)/bin
STAMP := $(VENV)/.installed
PYTEST ?= $(BIN)/python -m pytest

.PHONY: help setup install site test-changed test-folders test-applications test-sites demo quick test test-all test-ci test-extended test-rest test-console test-databases test-packages test-recipes test-hosting test-providers test-contracts test-labs test-units test-simulations test-storage test-debian-13 power-cut basic units computed machines sensitive undisturbed data-faults beside-keepalived database-gaps planned-moves idle-database half-dead mariadb-gaps soak check format proto dist test-dist test-systems deb clean

setup: $(STAMP) ## .venv with Vigil and the tools for its development

help: ## this list
	@awk -F ':.*## ' '/^[a-z][^:=]*:.*## / { n = split($$1, names, " "); for (i = 1; i <= n; i++) printf "  make %-19s %s\n", names[i], $$2 }' Makefile

$(STAMP): constraints.txt pyproject.toml
	@install/venv $(VENV) $(PYTHON)
	@echo "Installing Vigil and what it needs into $(VENV) ..."
	@$(BIN)/python -m pip install --quiet --disable-pip-version-check -c constraints.txt -e '.[dev]'
	@$(BIN)/python -m crm.shell.forkserver.build
	@touch $@

demo: setup ## a cluster on this machine, and a power cut
	@$(BIN)/crm lab demo

quick: setup ## the unit tests that start no daemons and wait for nothing
	$(PYTEST) -q -n 2 -m "not long" tests/unit

# The check of the types uses only one core, so the tests run beside it.
test: setup ## lint, types, and the short tests that need only Python, make and git
	@$(MAKE) --no-print-directory --jobs 2 check basic

basic: setup
	$(PYTEST) -q -n 2 --dist worksteal --part basic

test-changed: setup ## the whole suites of the folders that differ from BASE=COMMIT
	@suites=$$($(BIN)/python tests/changed.py $(BASE)) || exit; echo "Suites: $${suites:-none}"; failed=0; \
	for suite in $$suites; do \
		.ci/timed $(MAKE) --no-print-directory --keep-going test-$$suite || failed=1; \
	done; exit $$failed

test-all: ## all tests; run them before a release
	@failed=0; for step in test test-ci test-extended test-debian-13 test-dist test-systems; do \
		.ci/timed $(MAKE) --no-print-directory --keep-going $$step || failed=1; \
	done; exit $$failed

# Tests with machines wait much, so other tests run beside them. Beside those that are sensitive to delays, only the
# lowest priority is allowed. The logs of a failed lab are long, so all failures are repeated at the end.
SIDE_BY_SIDE = .ci/timed $(MAKE) --no-print-directory --keep-going --jobs 2 --output-sync PART=--part=$(@:test-%=%)
test-ci: ## what .ci/run adds to `make test`
test-extended: ## the tests that .ci/run leaves out
test-rest: ## both of these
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

test-simulations: ## the simulator, properties and scenarios
computed test-simulations: setup
	$(BIN)/python tests/spare_time.py $(PYTEST) -q $(PART) -n 2 --dist worksteal --timeout 1800 tests/scenarios tests/properties tests/simulation

machines: setup
	$(PYTEST) -q $(PART) $(IN_LABS) tests/integration tests/contracts

sensitive: setup
	@$(MAKE) --no-print-directory --keep-going --jobs 1 undisturbed test-storage

undisturbed: setup
	$(PYTEST) -q $(PART) -m undisturbed tests/integration $(OR_NONE)

# The suites of tests/suites.py.
test-console: ## the web console, in a browser
test-databases: ## PostgreSQL, MariaDB, Redis and their wizards
test-folders: ## mirrored folders
test-sites: ## random faults, silent faults and upgrades of all workloads
test-packages: ## packages, pip, Ansible, the takeover from Pacemaker
test-recipes: ## the recipes, load balancers and the import of keepalived
test-hosting: ## virtual machines and containers
test-providers: ## the guides for rented servers, against a mock provider
test-contracts: ## Debian's agents, systemd and Pacemaker's tools
test-console test-databases test-folders test-sites test-packages test-recipes test-hosting test-providers test-contracts: setup
	$(PYTEST) -q --suite $(@:test-%=%) $(IN_LABS) tests/integration tests/contracts tests/simulation

test-applications: setup ## sixteen real applications; ONLY=gitea,samba chooses among them
	VIGIL_APPLICATIONS=$(ONLY) $(PYTEST) -q tests/integration/applications/test_applications.py
	$(if $(ONLY),,$(PYTEST) -q $(patsubst %,tests/integration/applications/test_%.py,written_data observed_containers ordinary_use))
	VIGIL_APPLICATIONS=$(ONLY) $(PYTEST) -q tests/storage/test_data_applications.py

test-labs: setup undisturbed ## the tests with machines that no other suite has
	$(PYTEST) -q --suite labs $(IN_LABS) tests/integration

test-units: setup ## all unit tests
	$(PYTEST) -q --suite units -n 2 --dist worksteal tests/unit

test-storage: setup ## DRBD, NFS and shared disks in emulated machines
	$(PYTEST) -v --tb=short $(PART) --durations 0 tests/storage

power-cut: ## the scenario of test-storage that .ci/run has
	@$(MAKE) --no-print-directory test-storage PART=--part=ci

test-debian-13: setup ## the packages, the takeover, crmsh and pcs on Debian 13, and the RPMs
	.ci/debian-13
	$(PYTEST) -q tests/debian_13

MINUTES ?= 10
SEED ?= 1000001
soak: setup ## further seeds of the simulator on all cores, for MINUTES and from SEED on
	@minutes=$$(echo "$(MINUTES)" | awk '{ print $$1 / 6 }'); failed=0; \
	for scope in membership cluster edits meddling half-dead combined; do \
		echo "$$scope: $$minutes minutes, from seed $(SEED) on"; \
		$(BIN)/python -m crm.simulator --scope $$scope --minutes $$minutes --jobs 0 --seeds $(SEED) || failed=1; \
	done; exit $$failed

WITH_LABS := env -u PYTHONDONTWRITEBYTECODE -u PYTHONUNBUFFERED PYTHONPATH=tests/integration:tests/integration/support:tests $(BIN)/python

data-faults: setup ## random faults around a database or a folder; see OPTIONS=--help
	$(WITH_LABS) -m data_faults $(or $(OPTIONS),postgresql)

beside-keepalived: setup ## generated configurations under keepalived and under Vigil
	$(WITH_LABS) -m beside_keepalived $(OPTIONS)

PATRONI := $(VENV)/patroni/bin/patroni
database-gaps: setup $(PATRONI) ## PostgreSQL's gaps with Vigil and with Patroni; needs Debian's etcd-server
	$(WITH_LABS) benchmarks/database_gaps.py --patroni $(PATRONI) $(OPTIONS)

planned-moves: setup ## the requests that fail in a move, beside keepalived and Pacemaker
	$(WITH_LABS) benchmarks/planned_moves.py $(OPTIONS)

idle-database: setup $(PATRONI) ## the costs of an idle PostgreSQL pair, beside Patroni with etcd
	$(WITH_LABS) benchmarks/idle_database.py $(PATRONI) $(OPTIONS)

half-dead: setup ## the gaps when the primary loses its cable or its disk
	$(WITH_LABS) benchmarks/half_dead.py $(OPTIONS)

mariadb-gaps: setup ## MariaDB's gaps beside PostgreSQL's
	$(WITH_LABS) benchmarks/mariadb_gaps.py $(OPTIONS)

$(PATRONI): | setup
	$(BIN)/python -m venv $(VENV)/patroni
	$(VENV)/patroni/bin/pip install --quiet 'patroni[etcd3,psycopg2-binary]==4.1.6'

site: setup ## the manual as HTML, in build/site
	install/site
	@echo "Open file://$(CURDIR)/build/site/index.html"

proto: setup ## the code of cluster.proto, for clients and gateway
	$(BIN)/python -m grpc_tools.protoc -I. --python_out=. --pyi_out=. crm/api/proto/cluster.proto

check: setup ## format, lint, layers and types
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	$(BIN)/lint-imports --no-logo
	$(BIN)/mypy
	MYPYPATH=tests/scenarios/policy $(BIN)/mypy --explicit-package-bases tests/scenarios/policy

format: setup ## repair what ruff can repair
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix .

install: ## as root: build the package for this system, leave it in dist/, and install it
	@install/this-system

dist: ## the self-contained packages; ARCH=amd64 and FORMATS=deb choose among them
	install/dist

test-dist: setup ## the self-contained packages on Debian 11, 12 and 13, and under QEMU
	for release in 11 12 13; do .ci/debian-root $$release || exit; done
	$(PYTEST) -q --suite dist tests/portable

test-systems: setup ## the tutorial on nodes like Ubuntu's, and on nodes like RHEL's with SELinux
	ARCH=amd64 FORMATS="deb rpm" $(PYTEST) -q --suite systems tests/portable

deb: ## the packages for the Python of this system, which must be 3.15 or newer
	@install/system-python > /dev/null
	@$(MAKE) --no-print-directory setup
	install/deb/build
	install/deb/build-pacemaker

clean: ## delete .venv and all that was built
	rm -rf $(VENV) build dist *.egg-info .pytest_cache .mypy_cache .ruff_cache .import_linter_cache .hypothesis
