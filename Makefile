# `make demo` and `make test` install everything that they need.
SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
# A distribution's Python is built with optimizations, so it is preferred to a locally built one.
PYTHON ?= $(shell /usr/bin/python3.11 -c 'import ensurepip' 2>/dev/null && echo /usr/bin/python3.11 || echo python3.11)
VENV := .venv
BIN := $(VENV)/bin
CODE := quorate protocol rlog master agent schedulers observability examples/frameworks tests
# Cached bytecode shortens the start of each process by a quarter.
export PYTHONDONTWRITEBYTECODE :=
# Three workers keep two cores busy. Slow test files run first, and a hanging test ends the run.
PARALLEL := -n 3 --dist loadfile --no-loadscope-reorder --max-worker-restart 0
SUDO := $(shell [ "$$(id -u)" = 0 ] || { command -v sudo >/dev/null && echo sudo -n; })

.PHONY: chromium toolchains host-tools hosts demo test test-all check bench generate install clean

demo: $(VENV)/installed
	@$(BIN)/quorate demo $(ARGS)

test: $(VENV)/installed-dev chromium toolchains $(VENV)/debian/usr/bin/promtool $(VENV)/debian/usr/bin/linux.uml $(addprefix $(VENV)/debian/usr/,sbin/runc bin/crun bin/docker-registry bin/skopeo bin/umoci sbin/nginx sbin/haproxy sbin/krb5kdc bin/memcached sbin/mariadbd) $(addprefix $(VENV)/debian/sbin/mkfs.,btrfs xfs) check
	$(BIN)/python -m pytest $(PARALLEL) $(ARGS)

# A test bed of hosts with systemd that run this checkout. ARGS is another command, such as 'stop'.
hosts: $(VENV)/installed-dev host-tools
	@$(SUDO) $(BIN)/python -m tests.hosts $(or $(ARGS),start)

# The same tests with many more seeds and longer faults, and the tests on the test hosts. It takes more than an hour.
test-all: $(VENV)/installed-dev host-tools $(VENV)/node/node_modules/@grafana/schema
	@$(BIN)/python -m pip -q --disable-pip-version-check install -e '.[fuzz]' || echo "atheris could not be installed; the fuzzing tests will be skipped"
	$(MAKE) test ARGS='--long $(ARGS)'

check: $(VENV)/installed-dev
	$(BIN)/ruff format --check $(CODE)
	$(BIN)/ruff check $(CODE)
	$(BIN)/mypy
	$(BIN)/lint-imports --no-cache
	$(BIN)/python -m protocol.codegen.generate --check
	$(BIN)/python -m quorate.gateway.mesos.wire.generate --check
	$(BIN)/python -m quorate.reference --check

bench: $(VENV)/installed-dev $(VENV)/installed-bench chromium toolchains $(addprefix $(VENV)/debian/usr/,bin/etcd bin/clientv3 sbin/runc bin/crun bin/bwrap)
	$(BIN)/python -m tests.bench $(ARGS)

generate: $(VENV)/installed-dev
	$(BIN)/python -m protocol.codegen.generate
	$(BIN)/python -m quorate.gateway.mesos.wire.generate
	$(BIN)/python -m quorate.reference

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
	@$(BIN)/python -m pip -q --disable-pip-version-check install -e '.[dev,capacity]'
	@touch $@

$(VENV)/installed-bench: pyproject.toml | $(VENV)/installed-dev
	@$(BIN)/python -m pip -q --disable-pip-version-check install -e '.[bench]'
	@touch $@

# promtool checks the alert rules; linux.uml is a guest kernel with cgroup v2 and quotas; mkfs.btrfs and mkfs.xfs make disks
# with quotas; runc and crun make containers; umoci, skopeo and docker-registry build, push and serve images;
# krb5kdc issues Kerberos tickets; the others are benchmark baselines. Debian's packages are only unpacked, so that no service starts.
$(VENV)/debian/usr/bin/promtool: PACKAGE := prometheus
$(VENV)/debian/usr/bin/linux.uml: PACKAGE := user-mode-linux
$(VENV)/debian/usr/bin/etcd: PACKAGE := etcd-server
$(VENV)/debian/sbin/mkfs.btrfs: PACKAGE := btrfs-progs
$(VENV)/debian/sbin/mkfs.xfs: PACKAGE := xfsprogs libinih1 liburcu8
$(VENV)/debian/usr/sbin/runc: PACKAGE := runc
$(VENV)/debian/usr/bin/crun: PACKAGE := crun libyajl2
$(VENV)/debian/usr/bin/docker-registry: PACKAGE := docker-registry
$(VENV)/debian/usr/bin/skopeo: PACKAGE := skopeo libgpgme11 libassuan0 libdevmapper1.02.1
$(VENV)/debian/usr/bin/umoci: PACKAGE := umoci
$(VENV)/debian/usr/sbin/nginx: PACKAGE := nginx
$(VENV)/debian/usr/sbin/haproxy: PACKAGE := haproxy liblua5.3-0 libopentracing1 libopentracing-c-wrapper0
$(VENV)/debian/usr/bin/memcached: PACKAGE := memcached libevent-2.1-7 libsasl2-2
$(VENV)/debian/usr/sbin/mariadbd: PACKAGE := mariadb-server-core mariadb-server mariadb-client-core mariadb-client libmariadb3 libaio1 liburing2 libnuma1 libpmem1 libndctl6 libdaxctl1 libkmod2 libedit2
$(VENV)/debian/usr/bin/bwrap: PACKAGE := bubblewrap
$(VENV)/debian/usr/sbin/krb5kdc: PACKAGE := krb5-kdc krb5-admin-server krb5-user python3-gssapi python3-decorator libgssapi-krb5-2 libkrb5-3 libk5crypto3 libkrb5support0 libkeyutils1 libgssrpc4 libkadm5srv-mit12 libkdb5-10 libss2 libverto1 libverto-libev1 libev4
$(VENV)/debian/usr/lib/go-1.19/bin/go: PACKAGE := golang-1.19-go golang-1.19-src $(patsubst %,golang-%-dev,etcd-server google-grpc google-genproto google-protobuf github-gogo-protobuf \
  github-golang-protobuf-1-5 github-google-uuid github-coreos-go-semver github-coreos-go-systemd github-coreos-pkg go.uber-zap go.uber-atomic go.uber-multierr golang-x-net golang-x-sys golang-x-text)
$(addprefix $(VENV)/debian/,sbin/mkfs.btrfs sbin/mkfs.xfs usr/bin/promtool usr/bin/linux.uml usr/bin/etcd usr/sbin/runc usr/bin/crun usr/bin/docker-registry usr/bin/skopeo usr/bin/umoci usr/sbin/nginx usr/sbin/haproxy usr/sbin/krb5kdc usr/bin/memcached usr/sbin/mariadbd usr/bin/bwrap usr/lib/go-1.19/bin/go): | $(VENV)/bin/python
	@mkdir -p $(VENV)/debian
	@cd $(VENV)/debian && { apt-get -qq download $(PACKAGE) 2>/dev/null || { \
	  $(SUDO) apt-get -qq update && apt-get -qq download $(PACKAGE); }; } 2>/dev/null \
	  && for each in $(PACKAGE); do dpkg -x $${each}_*.deb . && rm -f $${each}_*.deb; done \
	  || echo "$(@F) is missing and could not be fetched (Debian package $(PACKAGE), needs root once for 'apt-get update'); the tests that need it will be skipped"

# The console's tests drive Chromium. It needs too many libraries to be only unpacked, and it starts no service.
chromium:
	@command -v "$${CHROMIUM:-chromium}" >/dev/null || { \
	  echo "installing Chromium for the tests of the console (Debian packages)"; \
	  $(SUDO) apt-get -qq update && $(SUDO) env DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends chromium fonts-dejavu-core >/dev/null; } \
	  || echo "chromium is missing and could not be installed (needs root); the tests that need it will be skipped"

# The JVM driver, Spark and Hadoop need a JDK and Maven. The tests download the engines themselves (tests/support/third_party.py).
toolchains:
	@{ command -v javac && command -v mvn; } >/dev/null || { \
	  echo "installing a JDK and Maven for the tests of the JVM engines (Debian packages)"; \
	  $(SUDO) apt-get -qq update && $(SUDO) env DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends default-jdk-headless maven >/dev/null; } \
	  || echo "a JDK or Maven is missing and could not be installed (needs root); the tests that need them will be skipped"

# The test hosts are systemd-nspawn containers of a tree that debootstrap builds.
host-tools:
	@(PATH=$$PATH:/usr/sbin; for each in debootstrap systemd-nspawn ip ssh; do command -v $$each >/dev/null || exit 1; done) || { \
	  echo "installing the tools of the test hosts (Debian packages)"; \
	  $(SUDO) apt-get -qq update && $(SUDO) env DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends debootstrap systemd-container iproute2 openssh-client >/dev/null; } \
	  || echo "debootstrap or systemd-nspawn is missing and could not be installed (needs root); the tests on the test hosts will be skipped"

# A benchmark client that uses etcd's Go library, built from Debian's source packages.
$(VENV)/debian/usr/bin/clientv3: tests/bench/etcd/clientv3.go | $(VENV)/debian/usr/lib/go-1.19/bin/go
	@echo "building etcd's own client (a minute)"
	@debian=$(abspath $(VENV))/debian; GOROOT=$$debian/usr/lib/go-1.19 GOPATH=$$debian/usr/share/gocode GOCACHE=$$debian/var/cache/go GO111MODULE=off GOFLAGS= CGO_ENABLED=0 \
	  $$debian/usr/lib/go-1.19/bin/go build -o $@ $< || echo "$(@F) could not be built; the tests that need it will be skipped"

# Grafana's types, against which the TypeScript compiler checks the dashboards.
$(VENV)/node/node_modules/@grafana/schema: | $(VENV)/bin/python
	@command -v npm >/dev/null || { $(SUDO) apt-get -qq update && $(SUDO) apt-get -qq install -y --no-install-recommends npm; } || true
	@npm install --silent --no-audit --no-fund --ignore-scripts --prefix $(VENV)/node @grafana/schema@13.2.3 typescript@5.9.3 \
	  || echo "@grafana/schema could not be installed (it needs npm); the test of the dashboards' schema will be skipped"

clean:
	rm -rf $(VENV) .mypy_cache .ruff_cache .pytest_cache .hypothesis
