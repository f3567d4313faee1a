# Two commands are enough on a fresh machine: `make up` and `make test`.
.DEFAULT_GOAL := help
BIN := .venv/bin
PYTEST_ARGS ?=
# Hundreds of processes import the same modules, so they must share bytecode.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: site krew help up down test test-system test-long test-crash test-console test-forecast test-attacks test-archive test-upgrade soak soak-user soak-faults check wording fmt docs benchmarks clean kubernetes kubernetes-down bucket images install uninstall manifests test-kubernetes test-disaster test-update

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "  make %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

up: ## start a highly available PostgreSQL on this machine
	@hack/environment.sh runtime
	@$(BIN)/pgherd up

down: ## stop everything that `make up` started; the data stays
	@if [ -x $(BIN)/pgherd ]; then $(BIN)/pgherd down; fi

test: ## run the checks and the quick tests (5 minutes); needs no root
	@hack/environment.sh development
	@# The checks run beside the tests, and report when they end. In a fresh clone, the tests are compiled once for all workers.
	@$(MAKE) --no-print-directory --silent check & checks=$$!; failed=0; \
	[ -d tests/__pycache__ ] || $(BIN)/pytest --collect-only -q >/dev/null; \
	$(BIN)/pytest --tier quick -n auto --dist loadgroup --junitxml build/durations/quick.xml $(PYTEST_ARGS) || failed=1; \
	wait $$checks || { echo "The checks failed. To see why: make check"; failed=1; }; exit $$failed

test-system: ## run the tests with clusters, browsers, other toolchains and released versions
	@hack/environment.sh development
	$(BIN)/pytest --tier system -n auto --dist loadgroup --durations 20 --junitxml build/durations/system.xml $(PYTEST_ARGS)

test-long: ## run the slow variants area by area; AREA=backups selects one
	@hack/environment.sh development
	@hack/run_suite.sh long $(PYTEST_ARGS)

test-crash: check ## interrupt the operator at every call (8 minutes; CI runs a sample)
	PGHERD_CRASH=all $(BIN)/pytest -n 2 tests/system/crash $(PYTEST_ARGS)

test-archive: check ## test the archive on each store, at every target time and kill point (Azure needs npm)
	PGHERD_ARCHIVE=all PGHERD_TEST_STORES="s3 azure" $(BIN)/pytest -n 2 --dist loadgroup tests/pgarchive tests/pgherd_instance/jobs/backup/test_archives.py $(PYTEST_ARGS)

test-attacks: check ## run every attack of a database owner on the operator (2 minutes; CI runs every third)
	PGHERD_ATTACKS=all $(BIN)/pytest -n 2 tests/pgherd/postgres/test_attacks.py $(PYTEST_ARGS)

test-upgrade: check ## upgrade between all pairs of versions, and kill each phase of upgrades and restores
	PGHERD_UPGRADE=all $(BIN)/pytest -n 2 $(addprefix tests/pgherd_instance/jobs/,upgrade logical_upgrade restore) $(PYTEST_ARGS)

test-console: check ## test the console in a real browser (8 minutes; needs Chromium)
	PGHERD_BROWSER=1 $(BIN)/pytest -n 2 --dist loadgroup tests/pgherd/ui tests/system/chart/test_console.py tests/system/e2e/console/test_console.py \
	tests/system/e2e/console/test_console_changes.py tests/system/e2e/imports/test_console_transfer.py $(PYTEST_ARGS)

test-forecast: check ## compare the forecasts of over thirty changes with what happens (CI runs a sample)
	PGHERD_FORECAST=all $(BIN)/pytest --log-cli-level=INFO tests/system/e2e/lifecycle/test_forecast.py tests/pgherd/forecast $(PYTEST_ARGS)

soak: ## run the random user and random faults until interrupted, or SEEDS=N of the user; results go to build/soak
	@hack/environment.sh development
ifdef SEEDS
	nice $(BIN)/python tests/system/random_user/soak.py --count $(SEEDS)
else
	@$(MAKE) --no-print-directory -j 2 soak-user soak-faults
endif

soak-user:
	nice $(BIN)/python tests/system/random_user/soak.py

soak-faults:
	nice $(BIN)/python tests/system/e2e/faults/soak.py

check: ## check format, lint, types and import contracts
	@hack/environment.sh development
	$(BIN)/ruff format --check src tests benchmarks hack images
	$(BIN)/ruff check src tests benchmarks hack images
	$$($(BIN)/python hack/installers/programs.py shellcheck) .ci/* hack/*.sh hack/*/*.sh hack/kubernetes/etc/init images/*.sh images/*/*.sh images/postgres/programs/*
	$$($(BIN)/python hack/installers/programs.py actionlint) -shellcheck=$$($(BIN)/python hack/installers/programs.py shellcheck) .github/workflows/*
	$(BIN)/mypy
	$(BIN)/lint-imports --no-cache --no-logo

wording: ## suggest plainer words
	@python3 hack/checks/wording.py

fmt: ## format the code and apply automatic lint fixes
	@hack/environment.sh development
	$(BIN)/ruff format src tests benchmarks hack images
	$(BIN)/ruff check --fix src tests benchmarks hack images

kubernetes: ## start a real Kubernetes of two nodes in network namespaces (Linux, root)
	@python3 hack/kubernetes up

kubernetes-down: ## stop it and keep its data (`python3 hack/kubernetes wipe` removes the data)
	@python3 hack/kubernetes down

test-disaster: ## lose a real Kubernetes twice, and recover the production example (after `make images`)
	@hack/environment.sh development
	$(BIN)/python -m tests.system.disaster_trial

test-update: ## update the previous release on a real Kubernetes under writes (after `make images`)
	@hack/environment.sh development
	$(BIN)/python -m tests.system.update_trial

bucket: ## serve an S3 bucket to the pods of `make kubernetes`, until interrupted
	@hack/environment.sh development
	@$(BIN)/python -m tests.support.stores.object_stores
	@python3 hack/kubernetes enter $(BIN)/python -m tests.support.stores.trial_bucket

images: ## build the images with docker, podman or buildah
	@images/build.sh

install: ## install the operator into KUBECONFIG, else the cluster of `make kubernetes`, else ~/.kube/config
	@python3 hack/installers/install.py install

uninstall: ## remove the operator; all clusters keep running
	@python3 hack/installers/install.py uninstall

manifests: ## regenerate the CRDs, the chart's schema and dashboards, and manifests/
	@hack/environment.sh development
	$(BIN)/python hack/generators/manifests.py

test-kubernetes: ## run the end-to-end tests on KUBECONFIG, else on `make kubernetes images`; AREA selects areas
	@hack/environment.sh development
	@if [ -z "$$KUBECONFIG" ]; then python3 hack/kubernetes up && images/build.sh; fi
	@$(BIN)/python -m tests.support.stores.object_stores azure
	@$(BIN)/python -m tests.support.clients.driver_clients
	@$(BIN)/python -m tests.support.clients.migration_tools
	@hack/run_suite.sh kubernetes $(PYTEST_ARGS)

.PHONY: test-fresh
test-fresh: ## follow the README in a new, minimal Debian (root); options: DEBIAN="12 13", STEPS, ROOTS
	@python3 hack/fresh $(if $(DEBIAN),--debian $(DEBIAN)) $(if $(STEPS),--steps $(STEPS)) $(if $(ROOTS),--roots $(ROOTS))

krew: ## build the kubectl plugin for this platform and its krew manifest in build/krew
	@hack/environment.sh development
	$(BIN)/python hack/krew

site: ## build the manual as a site in build/site
	@hack/environment.sh development
	$(BIN)/zensical build --strict

clean: ## remove the virtual environment and all caches of the checkout
	rm -rf .venv .mypy_cache .ruff_cache .pytest_cache .hypothesis .import_linter_cache
