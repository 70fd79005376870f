# Start with these:
#   make build            bin/kvorum, one static binary
#   make run              build, then start a local cluster; RUNFLAGS='--port 7000' for other ports, RUNDIR=... for its data
#   make quick            format, lint, short unit tests and simulations, without the binary
#   make test             the tests that need only Go; run it before you send a change
#   make install          into PREFIX (/usr/local), below DESTDIR; REDIS_NAMES=1 adds the redis-* names
#   make package          a Debian package and a tarball in dist/; GOARCH=arm64 for another CPU
#
# `make help-all` also lists the other targets.

# The checks of CI:
#   make test-all         all of them; needs root, and installs the Debian and npm packages they need
#   make check            the same without installing these; skips the tests that lack them
#   make lint race        single steps; also vet, staticcheck, unit, unit-long, system, memdebug, portable, cross
#   make peers            installs Redis 8.8 and Valkey 9.1 into PEERS, if there is micromamba
#   make newer            quick tests with them; without them they are skipped
#   make lab              whole deployments in virtual time under every single fault; RUN=Sweep/cluster/reboot chooses rows,
#                         PERCENT=10 a share of them

GO          ?= go
PREFIX      ?= /usr/local
RUNDIR      ?= $(or $(XDG_DATA_HOME),$(HOME)/.local/share)/kvorum
CACHE       := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/kvorum
PEERS       ?= $(CACHE)/peers
READ_RELEASE = sed -n 's/^const Release = "\(.*\)"/\1/p'
RELEASE     := $(shell $(READ_RELEASE) server/main.go)
VERSION     ?= $(shell tools/version.sh $(RELEASE))
VERSION     := $(VERSION)
LDFLAGS     := -X kvorum/server.Version=$(VERSION)
# The last release, from which tests upgrade.
RELEASED    := 00a9dc12
PROFILE     := tools/hot.pgo
CPUS        := $(shell nproc 2>/dev/null || getconf _NPROCESSORS_ONLN)
# `GOMAXPROCS=16 make test` gives tests and servers the event loops of a machine with 16 CPUs. How many compilers and tests run at a
# time still follows from this machine. Go's test cache ignores the variable, but not GODEBUG, whose unknown settings have no effect.
ifdef GOMAXPROCS
BUILD_LOAD  := -p=$(CPUS)
TOOL_LOAD   := GOMAXPROCS=$(CPUS)
TEST_LOAD   := -parallel $(CPUS)
export GODEBUG := testcpus=$(GOMAXPROCS),$(GODEBUG)
endif
# The program, its tests and the checks are compiled with the same flags, so that they share their packages.
export CGO_ENABLED := 0
# With fewer garbage collections the compiler takes a quarter less time. -toolexec keeps the setting away from tests and servers.
# Without inlining, the client libraries of the tests compile in a third of the time.
export GOFLAGS := $(GOFLAGS) $(BUILD_LOAD) -trimpath '-pgo=$(CURDIR)/$(PROFILE)' '-toolexec=env $(TOOL_LOAD) GOGC=400 GOMEMLIMIT=1GiB' \
	'-gcflags=github.com/redis/...=-l -dwarf=false'

SHELL       := /bin/bash
.SHELLFLAGS := -e -o pipefail -c
.DEFAULT_GOAL := build

# Ends a package whose tests hang. Slow machines need most of it: bounds of speed belong in bench/.
HANGS    := -timeout 1200s
# What vet finds, the step vet has found.
GOTEST    = $(GO) test -vet=off $(HANGS) $(TEST_LOAD)
LONGTEST  = KVORUM_LONG=1 $(GOTEST)
# Many tests wait for timers, so more of them run at a time than there are CPUs. Four in one process fit into `ulimit -n 1024`.
OVERLAP  := -p $$(($(CPUS) + 1)) -parallel 4
# tests STEP gives the packages and the tests of a step, as they declare it themselves: go doc ./internal/testlist.
tests     = $$($(GO) run ./internal/testlist $(1))
# Added to other lists of packages, so that they share one compile: go doc ./test/pgo.
SHARE    := ./test/pgo

MAKEFILES_ALL := Makefile tools/checks.mk tools/release.mk
include $(filter tools/%,$(MAKEFILES_ALL))

.PHONY: help help-all build run quick test test-all test-rest check deps fmt vet staticcheck lint unit unit-long system peers newer race \
	memdebug portable lab untimed cross fuzz-short clean

# The first comment of this file, and the first ones of all.
help:
	@sed -n '/^$$/q; s/^# \{0,1\}//p' Makefile

help-all:
	@for file in $(MAKEFILES_ALL); do sed -n '/^[^#]/q; /help-all/d; s/^# \{0,1\}//p' $$file; done

build:
	@[ -e bin/kvorum ] || echo 'The first build takes some minutes: it downloads the libraries and compiles everything with a profile.'
	$(GO) build -ldflags '$(LDFLAGS)' -o bin/kvorum ./cmd/kvorum

# The files of a single server, in RUNDIR or in this directory, are kept in RUNDIR beside those of the cluster.
run: build
	@mkdir -p '$(RUNDIR)'
	@for f in dump.rdb appendonlydir; do \
		if [ -e $$f ] && [ ! -e '$(RUNDIR)'/$$f ]; then mv $$f '$(RUNDIR)'/; fi; \
	done
	@if [ -e '$(RUNDIR)'/dump.rdb ] || [ -e '$(RUNDIR)'/appendonlydir ]; then \
		echo 'The data of an earlier single server are still in $(RUNDIR). This serves them:'; \
		echo "  bin/kvorum server --port 7000 --dir '$(RUNDIR)'"; \
		echo 'and this copies them into the cluster then:'; \
		echo '  bin/kvorum cluster import 127.0.0.1:6379 --from 127.0.0.1:7000 --copy'; \
	fi
	@if [ -z '$(findstring -port,$(RUNFLAGS))' ] && (: </dev/tcp/127.0.0.1/6379) 2>/dev/null; then \
		echo "Port 6379 is taken. To use another one: make run RUNFLAGS='--port 7000'"; \
	fi
	exec bin/kvorum up cluster --masters 3 --port 6379 --dir '$(RUNDIR)/cluster' $(RUNFLAGS)

test system newer: export KVORUM_SERVER ?= $(if $(KVORUM_BUILDFLAGS),,$(CURDIR)/bin/kvorum)

# The lab has its own build, and no real timers: it takes the CPU time that the other tests leave.
test: fmt build
	@echo 'Compiling and running the tests. Each package gets a line when it ends.'
	@status=0; { \
		nice -n 19 $(GOTEST) $(LAB) -json $(TESTFLAGS) & \
		$(GOTEST) $(OVERLAP) -json $(TESTFLAGS) $(call tests,default) || status=1; \
		wait $$! || status=1; \
		exit $$status; \
	} | $(GO) run ./internal/testreport || status=1; \
	echo 'Left to make test-all: Redis and client libraries as counterparts, long tests, fuzzing, -race, vet, staticcheck, other platforms.'; \
	exit $$status

quick: fmt
	$(GOTEST) $(OVERLAP) -short $(TESTFLAGS) $(call tests,unit) ./test/sim

# The steps of test-all after `make test unit-long`.
REST := --background=untimed vet staticcheck system newer race portable fuzz-short package-try

# A test that lacks a program or a permission fails here, instead of being skipped: see internal/need.
test-all test-rest: export KVORUM_STRICT ?= 1
test-all: deps
test-all check:
	@tools/steps.sh test unit-long $(REST)

test-rest: deps
	@tools/steps.sh $(REST)

deps:
	@tools/deps.sh

fmt:
	@out=$$(gofmt -l .); if [ -n "$$out" ]; then echo "not formatted (gofmt -w):"; echo "$$out"; exit 1; fi

# tagged TAG gives the folders with files that a build tag chooses: the files of all others are the same.
tagged = $$(grep -rl --include='*.go' '^//go:build.*\b$(1)\b' . | xargs -n 1 dirname | sort -u)

vet:
	$(GO) vet ./...
	$(GO) -C test/kube vet ./...
	$(GO) vet -tags memdebug $(call tagged,memdebug)
	$(GO) vet -tags portable $(call tagged,portable)

# A fixed version: a new one may find more, and is raised on purpose.
STATICCHECK := GOGC=400 GOMEMLIMIT=3GiB $(GO) run honnef.co/go/tools/cmd/staticcheck@v0.8.2
# staticcheck TAGS is its command line. By itself it turns the profile off, and so compiles everything again; -matrix takes build flags.
staticcheck = echo 'build: "-pgo=$(CURDIR)/$(PROFILE)" -tags=$(1)' | $(STATICCHECK) -matrix
staticcheck:
	$(call staticcheck) ./...
	cd test/kube && $(call staticcheck) ./...
	$(call staticcheck,memdebug) $(call tagged,memdebug)
	$(call staticcheck,portable) $(call tagged,portable)

lint:
	$(GO) test -count=1 ./internal/lint

unit:
	$(LONGTEST) $(OVERLAP) $(TESTFLAGS) $(call tests,unit)

unit-long:
	$(LONGTEST) $(OVERLAP) $(TESTFLAGS) $(call tests,unit-long)

# These run the built server beside redis-server, which the test cache does not know of. Most of the time they wait for servers.
system: build
	$(LONGTEST) -count=1 -parallel $$((2 * $(CPUS))) $(TESTFLAGS) $(call tests,system)

peers:
	@tools/peers.sh '$(PEERS)'

# The tests with the newer servers that are quick, and do not depend on the speed of the machine.
EACH_PEER = tools/with-peers.sh '$(PEERS)' --each
newer: build
	@tools/peers.sh '$(PEERS)' || echo 'The installation has failed: the tests that need the missing servers are skipped.'
	@tools/with-peers.sh '$(PEERS)' $(GOTEST) -count=1 -v $(TESTFLAGS) $(call tests,newer) | grep -v '^=== '
	@$(EACH_PEER) 'the scripts' $(GOTEST) -count=1 ./command/all ./config $(SHARE) -run Script -oracle @SERVER@
	@$(EACH_PEER) 'the random commands' $(GOTEST) -count=1 ./test/conformance $(SHARE) -run '^TestStreamsOnOneLoop$$' -streams 10
	@$(EACH_PEER) 'replication, Sentinel and Cluster' $(GOTEST) $(OVERLAP) -count=1 $(TESTFLAGS) $(call tests,peers)

# Builds with the race detector also have all checks of memdebug: internal/lint holds them to the same files.
# They share no package with other builds, so they leave out the profile and DWARF, which only cost time here.
# The parallel tests of server get a run of their own: beside them, the serial ones of engine starve until their timeout.
RACETEST = CGO_ENABLED=1 $(LONGTEST) $(OVERLAP) -pgo=off -gcflags=all=-dwarf=false -short -race $(TESTFLAGS)
race:
	packages=$$(printf '%s\n' $(call tests,race)); status=0; \
	$(RACETEST) $$(grep -v '^./server' <<<"$$packages") || status=1; \
	$(RACETEST) $$(grep '^./server' <<<"$$packages") || status=1; \
	exit $$status

# For machines without a C compiler, which the race detector needs.
memdebug:
	$(LONGTEST) $(OVERLAP) -short -tags memdebug $(TESTFLAGS) $(call tests,memdebug)
	$(LONGTEST) -short -tags memdebug $(TESTFLAGS) ./server ./kvorumtest -run LargeValue

portable:
	$(LONGTEST) $(OVERLAP) -short -tags portable $(TESTFLAGS) $(call tests,portable)

# The lab needs the portable event loop, and access to a table of the runtime: see test/lab/runtime.go.
LAB     := -tags portable -ldflags=-checklinkname=0 -count=1 ./test/lab $(SHARE)
PERCENT ?= 100
lab: HANGS = -timeout 0
lab:
	$(LONGTEST) $(LAB) -v -run '$(RUN)' -percent $(PERCENT) $(TESTFLAGS) | sed '/^ *--- PASS/d'

# These have no real timers, so they can use the CPU time that the other steps leave.
untimed: PERCENT = 5
untimed: lab cross

# The system tests are for Linux, and their libraries take as long to compile as all else. Nobody runs these builds:
# without optimization they take a quarter less time.
cross: PLAIN := -pgo=off -gcflags='all=-N -l -dwarf=false'
cross:
	@for t in linux/arm64 darwin/arm64; do \
		echo "$$t"; \
		export GOOS=$${t%/*} GOARCH=$${t#*/}; \
		$(GO) vet $(PLAIN) $$($(GO) list ./... | grep -v '^kvorum/test'); \
		$(GO) build $(PLAIN) -o /dev/null ./cmd/kvorum; \
	done
	@echo darwin/amd64 # what differs from both others is in no test
	@GOOS=darwin GOARCH=amd64 $(GO) build $(PLAIN) -o /dev/null ./cmd/kvorum

fuzz-short:
	@tools/fuzz.sh --unguided 1s ./...

clean:
	rm -rf bin dist
