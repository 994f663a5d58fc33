# The two commands a newcomer needs: `make demo` and `make test`. Each installs what it lacks.
SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
PYTHON ?= python3.11
VENV := .venv
BIN := $(VENV)/bin
CODE := quorate protocol rlog master agent schedulers observability tests
# Each of our programs starts a quarter sooner when Python may keep what it compiled.
export PYTHONDONTWRITEBYTECODE :=
# Three files of tests at a time keep two processors busy; the long ones come first. A test that hangs ends the run.
BESIDE := -n 3 --dist loadfile --no-loadscope-reorder --max-worker-restart 0
SUDO := $(shell [ "$$(id -u)" = 0 ] || { command -v sudo >/dev/null && echo sudo -n; })

.PHONY: demo test check bench generate install clean

demo: $(VENV)/installed
	@$(BIN)/quorate demo $(ARGS)

test: $(VENV)/installed-dev $(VENV)/debian/usr/bin/promtool $(VENV)/debian/usr/bin/linux.uml $(addprefix $(VENV)/debian/usr/,sbin/runc bin/crun) $(addprefix $(VENV)/debian/sbin/mkfs.,btrfs xfs) check
	$(BIN)/python -m pytest $(BESIDE) $(ARGS)

check: $(VENV)/installed-dev
	$(BIN)/ruff format --check $(CODE)
	$(BIN)/ruff check $(CODE)
	$(BIN)/mypy
	$(BIN)/lint-imports --no-cache
	$(BIN)/python -m protocol.codegen.generate --check
	$(BIN)/python -m pytest -q tests/test_tidy.py

bench: $(VENV)/installed-dev $(addprefix $(VENV)/debian/usr/,bin/etcd bin/clientv3 sbin/runc bin/crun bin/bwrap)
	$(BIN)/python -m tests.bench $(ARGS)

generate: $(VENV)/installed-dev
	$(BIN)/python -m protocol.codegen.generate

install: $(VENV)/installed

$(VENV)/bin/python:
	@command -v $(PYTHON) >/dev/null || { \
	  echo "installing $(PYTHON) and its venv module (Debian packages)"; \
	  $(SUDO) apt-get -qq update && $(SUDO) apt-get -qq install -y $(PYTHON) $(PYTHON)-venv; } || { \
	  echo "$(PYTHON) is missing and cannot be installed by this user: install it, or run 'make PYTHON=/path/to/python3.11 …'" >&2; exit 1; }
	@$(PYTHON) -c 'import ensurepip' 2>/dev/null || { \
	  echo "installing the venv module of $(PYTHON) (Debian package $(PYTHON)-venv)"; \
	  $(SUDO) apt-get -qq update && $(SUDO) apt-get -qq install -y $(PYTHON)-venv; } || { \
	  echo "$(PYTHON) lacks ensurepip: as root, 'apt-get install $(PYTHON)-venv'" >&2; exit 1; }
	@$(PYTHON) -m venv $(VENV)

$(VENV)/installed: pyproject.toml | $(VENV)/bin/python
	@echo "installing quorate into $(VENV)"
	@$(BIN)/python -m pip -q --disable-pip-version-check install -e . || { \
	  echo "pip could not install quorate's dependencies; is a package index reachable?" >&2; exit 1; }
	@touch $@

$(VENV)/installed-dev: pyproject.toml | $(VENV)/installed
	@echo "installing the tools of the checks and tests into $(VENV)"
	@$(BIN)/python -m pip -q --disable-pip-version-check install -e '.[dev]'
	@touch $@

# promtool checks the alert rules; linux.uml is a machine with control groups and quotas that this one may lack; mkfs.btrfs and mkfs.xfs make disks
# with quotas; runc and crun make containers; the others are measured beside us. Debian's packages are unpacked beside the tools, so that no service starts.
$(VENV)/debian/usr/bin/promtool: PACKAGE := prometheus
$(VENV)/debian/usr/bin/linux.uml: PACKAGE := user-mode-linux
$(VENV)/debian/usr/bin/etcd: PACKAGE := etcd-server
$(VENV)/debian/sbin/mkfs.btrfs: PACKAGE := btrfs-progs
$(VENV)/debian/sbin/mkfs.xfs: PACKAGE := xfsprogs libinih1 liburcu8
$(VENV)/debian/usr/sbin/runc: PACKAGE := runc
$(VENV)/debian/usr/bin/crun: PACKAGE := crun libyajl2
$(VENV)/debian/usr/bin/bwrap: PACKAGE := bubblewrap
$(VENV)/debian/usr/lib/go-1.19/bin/go: PACKAGE := golang-1.19-go golang-1.19-src $(patsubst %,golang-%-dev,etcd-server google-grpc google-genproto google-protobuf github-gogo-protobuf \
  github-golang-protobuf-1-5 github-google-uuid github-coreos-go-semver github-coreos-go-systemd github-coreos-pkg go.uber-zap go.uber-atomic go.uber-multierr golang-x-net golang-x-sys golang-x-text)
$(addprefix $(VENV)/debian/,sbin/mkfs.btrfs sbin/mkfs.xfs usr/bin/promtool usr/bin/linux.uml usr/bin/etcd usr/sbin/runc usr/bin/crun usr/bin/bwrap usr/lib/go-1.19/bin/go): | $(VENV)/bin/python
	@mkdir -p $(VENV)/debian
	@cd $(VENV)/debian && { apt-get -qq download $(PACKAGE) 2>/dev/null || { \
	  $(SUDO) apt-get -qq update && apt-get -qq download $(PACKAGE); }; } 2>/dev/null \
	  && for each in $(PACKAGE); do dpkg -x $${each}_*.deb . && rm -f $${each}_*.deb; done \
	  || echo "$(@F) is missing and could not be fetched (Debian package $(PACKAGE), needs root once for 'apt-get update'); what needs it will say so"

# etcd's own client, by which its users reach it; built from Debian's sources alone.
$(VENV)/debian/usr/bin/clientv3: tests/bench/etcd/clientv3.go | $(VENV)/debian/usr/lib/go-1.19/bin/go
	@echo "building etcd's own client (a minute)"
	@debian=$(abspath $(VENV))/debian; GOROOT=$$debian/usr/lib/go-1.19 GOPATH=$$debian/usr/share/gocode GOCACHE=$$debian/var/cache/go GO111MODULE=off GOFLAGS= CGO_ENABLED=0 \
	  $$debian/usr/lib/go-1.19/bin/go build -o $@ $< || echo "$(@F) could not be built; what needs it will say so"

clean:
	rm -rf $(VENV) .mypy_cache .ruff_cache .pytest_cache .hypothesis
