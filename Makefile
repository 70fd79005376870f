# Start with these:
#   make build            bin/kvorum, one static binary
#   make run              build, then start a local cluster; RUNFLAGS='--port 7000' for other ports, RUNDIR=... for its data
#   make quick            format, lint, short unit tests and simulations, without the binary
#   make test             the tests that need only Go, in under ten minutes; run it before you send a change
#   make install          into PREFIX (/usr/local), below DESTDIR; REDIS_NAMES=1 adds the redis-* names
#   make package          a Debian package and a tarball in dist/; GOARCH=arm64 for another CPU
#
# `make help-all` also lists the other targets.

# The other targets. CI calls `make test`, then the rest of `make test-all`.
#   make test-all         all checks of CI; needs root, and installs the Debian and npm packages they need
#   make stress           unit and system tests from a fresh seed, or from KVORUM_SEED; PKG=./data/... limits the packages
#   make lint race        single steps of test-all; also vet, staticcheck, unit, system, portable, cross
#   make peers            installs Redis 8.8 and Valkey 9.1 into PEERS, if there is micromamba
#   make newer            quick tests with them; without them they are skipped
#   make newer-all        also the long and the random tests, with each of them as the reference server
#   make fuzz             every fuzz target for FUZZTIME each (FUZZTIME=5m)
#   make scripts          script tests against a real redis-server; REWRITE=1
#                         lets it write the expected replies, PKG=./command/strcmd
#                         limits the packages, RUN=append the scripts
#   make random           random commands beside a real redis-server, from one client
#                         and from many at once; RANDOMTIME=1h
#   make compressed       scripts, random commands, crashes, replication and slot migration while every value is
#                         compressed; COMPRESSTAGS=memdebug adds its checks, COMPRESSFLAGS=-race the race detector
#   make lua              100000 random scripts against the real Lua 5.1
#   make crash            a crash after every operation on a file, of one server and of
#                         groups with min-sync-replicas, and 200 kills
#   make sim              1000 simulated rings of Sentinels and 1000 clusters under
#                         faults, 1000 clusters whose slots move and whose nodes hand
#                         over, 400 masters that fail at once, a cluster of 1000 nodes,
#                         1000 lost sites, and 10000 groups with min-sync-replicas; needs 5 GB of memory.
#                         KVORUM_SEED=N begins at another seed
#   make lab              whole deployments in virtual time under every single fault; RUN=Sweep/cluster/reboot chooses rows,
#                         PERCENT=10 a share of them
#   make histories        what clients see of min-sync-replicas through 1000 faults, and through 1000
#                         more with an operator; asynchronous deployments through 500; needs root
#   make sites            a standby site through all disasters, and its latency, lag and recovery times; needs root
#   make chaos            replicas over bad networks, for longer; needs root
#   make dashboard        the dashboard in a real browser; leaves pictures in bin/pictures
#   make metrics          the board and the alerts of contrib with a real Prometheus
#   make move             a pool moves to a cluster while each process is killed at each step;
#                         entries for Jodis in a real ZooKeeper and etcd
#   make backup           100 restores of each history, and the backup into a real S3 service; needs micromamba
#   make reference        regenerate the tables in docs/reference from the code
#   make profile          what the compiler is to know of hot code, measured anew
#   make bench            measures and rewrites the tables of docs/benchmarks.md; needs make peers; BENCHFLAGS=-help
#   make soak             a synchronous Sentinel deployment keeps its size and its speed under a steady load for SOAKTIME (20m);
#                         SOAKFLAGS='-address 127.0.0.1:6379' loads one that runs instead, such as that of make run
#   make suite SRC=DIR    the Tcl suite of a Valkey checkout against our server
#   make image            container images for amd64 and arm64 in dist/image; ARCHS=amd64 for one
#   make image-test       unpacks and starts them as Docker would, the one for the other processor
#                         if qemu-user-static is installed; needs root
#   make chart-test       renders the charts, then runs them with Helm 3 and 4 on a real Kubernetes in namespaces
#                         of its own; needs root and micromamba, and unpacks its programs into KUBETOOLS
#   make hosts-test       docs/ops/production.md on hosts with the package and a real systemd, in namespaces of their own;
#                         needs root, and caches a Debian root. tools/hosts.sh starts such hosts for manual trials
#   make arm64-test       the allocator, the replies and a cluster on Debian's arm64 kernels in QEMU, with pages of 4 and 16 KB;
#                         PAGES=16384 for one. Run it for each release

GO          ?= go
PREFIX      ?= /usr/local
FUZZTIME    ?= 30s
BENCHFLAGS  ?=
SUITEFLAGS  ?=
SOAKFLAGS   ?=
SOAKTIME    ?= 20m
RUNFLAGS    ?=
RANDOMTIME  ?= 10m
RUNDIR      ?= $(or $(XDG_DATA_HOME),$(HOME)/.local/share)/kvorum
READ_RELEASE = sed -n 's/^const Release = "\(.*\)"/\1/p'
RELEASE     := $(shell $(READ_RELEASE) server/main.go)
VERSION     ?= $(shell tools/version.sh $(RELEASE))
VERSION     := $(VERSION)
LDFLAGS     := -X kvorum/server.Version=$(VERSION)
TESTFLAGS   ?=
# Ends a package whose tests hang. Slow machines need most of it: bounds of speed belong in bench/.
HANGS       := -timeout 1200s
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
export GOFLAGS := $(GOFLAGS) $(BUILD_LOAD) -trimpath '-pgo=$(CURDIR)/$(PROFILE)' '-toolexec=env $(TOOL_LOAD) GOGC=400 GOMEMLIMIT=1GiB'

SHELL       := /bin/bash
.SHELLFLAGS := -e -o pipefail -c
.DEFAULT_GOAL := build

# dirs FOLDERS gives the patterns of the packages in these folders. A folder that does not exist is an error:
# its tests would be left out without a word.
dirs = $(foreach d,$(1),$(if $(wildcard $(d)/.),./$(d)/...,$(error Makefile names the folder $(d), which does not exist)))

# only NAMES gives the pattern of exactly these tests, and having NAMES their packages.
only   = "^($$(echo $(1) | tr ' ' '|'))\$$"
having = $$(grep -rlF --include='*_test.go' $(foreach name,$(1),-e 'func $(name)') . | xargs -n 1 dirname | sort -ur)

# What vet finds, the step vet has found.
GOTEST  := $(GO) test -vet=off $(HANGS) $(TEST_LOAD)
# Many tests wait for timers, so more of them run at a time than there are CPUs. Four in one process fit into `ulimit -n 1024`.
OVERLAP := -p $$(($(CPUS) + 1)) -parallel 4

# Added to lists of packages, so that they share one compile: go doc ./test/pgo.
SHARE   := ./test/pgo

# Those that take longest come first: the others run beside them. internal/lint fails if a package with tests is in no list.
UNIT_PKGS     := $(call dirs,server programs/up engine programs/restore kvorumtest netloop rules proxy data command programs internal \
	acl admin base certs client cmd config feed frontend metrics nodes persist process pubsub remote resp script tracking) $(SHARE)
# The part of SYSTEM_PKGS that `make test` runs, too.
SMOKE_PKGS    := $(call dirs,test/smoke test/lab/network test/upgrade test/reference test/suite bench) $(SHARE)
RACE_PKGS     := $(call dirs,server engine kvorumtest internal/lockorder frontend persist netloop resp config command feed pubsub tracking client \
	base/clock base/hist base/logx data/ds data/keyspace data/mem data/object)
MEMDEBUG_PKGS := $(call dirs,internal/lockorder engine command data/ds data/keyspace data/mem data/object)
PORTABLE_PKGS := $(call dirs,server frontend netloop)
SYSTEM_PKGS   := $(call dirs,test/move test/cluster test/interop test/pages test bench)
CROSS         := linux/arm64 darwin/arm64

# The first comment at the top of this file, and both.
help:
	@sed -n '/^$$/q; s/^# \{0,1\}//p' Makefile

help-all:
	@sed -n '/^[^#]/q; /help-all/d; s/^# \{0,1\}//p' Makefile

.PHONY: help help-all build built run test test-all test-rest quick stress deps profile check fmt vet staticcheck lint unit unit-long race memdebug portable system peers newer newer-all \
	fuzz fuzz-short cross scripts random compressed lua crash chaos histories sites dashboard metrics move backup sim reference bench soak suite suite-src package package-try image image-test chart-test hosts-test arm64-test install clean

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
	exec bin/kvorum up cluster --masters 3 --replicas 1 --port 6379 --dir '$(RUNDIR)/cluster' $(RUNFLAGS)

# The unit tests that keep a CPU busy for longest. `make test` leaves them to the step unit-long.
LONG_UNIT_TESTS := TestMixedDataFitAfterRestartAndFullResync TestMixedDataFitIntoALoweredLimitAndArriveByRestore \
	TestReplicaThatIsPromotedBeforeItsDataFitEvictsNothing TestDoctorEstimatesWhatCompressionSaves TestSnapshotOfWhatFallsApart \
	TestSpansFollowTheSizeOfValues TestHitsAsManyAsRedis TestTicketsStayFew TestEachRuleIsNeeded TestEachPartOfQ9IsNeeded \
	TestDebuggedScriptsWorkOnACopy TestShippedCluster TestDatasetSurvivesExpiryFailoverAndRestart
SHORT_SIM := ./test/sim $(SHARE) -worlds 30 -rings 5 -masters 10 -clusters 5 -nodes 120 -moves 10 -groups 10

test system stress newer newer-all: export KVORUM_SERVER ?= $(if $(KVORUM_BUILDFLAGS),,$(CURDIR)/bin/kvorum)

# Go's test cache does not know of the binary, so the tests that run it have -count=1.
test: fmt build
	@echo 'Compiling and running the tests. Each package gets a line when it ends.'
	@status=0; { \
		$(GOTEST) $(OVERLAP) -json -skip $(call only,$(LONG_UNIT_TESTS)) $(TESTFLAGS) $(UNIT_PKGS) || status=1; \
		$(GOTEST) $(OVERLAP) -json -count=1 $(TESTFLAGS) $(SMOKE_PKGS) || status=1; \
		$(GOTEST) -json $(TESTFLAGS) $(SHORT_SIM) || status=1; \
		$(LABTEST) -json $(TESTFLAGS) || status=1; \
		exit $$status; \
	} | $(GO) run ./internal/testreport || status=1; \
	echo 'Left to make test-all: Redis and client libraries as counterparts, long tests, fuzzing, -race, vet, staticcheck, other platforms.'; \
	exit $$status

# The steps of test-all after `make test`.
REST := --background=untimed vet staticcheck unit-long system newer race portable fuzz-short package-try

# A test that lacks a program or a permission fails here, instead of being skipped: see internal/need.
test-all test-rest: export KVORUM_STRICT ?= 1
test-all: deps
	@tools/steps.sh test $(REST)

test-rest: deps
	@tools/steps.sh $(REST)

# test-all with what this machine has: it installs no Debian or npm packages, and skips the tests that lack them.
check:
	@tools/steps.sh test $(REST)

# For the time between two commits. -short leaves out programs/up, whose tests wait for whole deployments.
quick: fmt
	$(GOTEST) $(OVERLAP) -short $(TESTFLAGS) $(UNIT_PKGS)
	$(GOTEST) $(SHORT_SIM)

# The targets that search for bugs get a fresh seed. All others keep that of internal/seed.
FRESH_SEED := $(shell echo $$((RANDOM * 32768 + RANDOM + 1)))
stress random lua crash chaos histories backup chart-test: export KVORUM_SEED ?= $(FRESH_SEED)

stress: build
	@echo "KVORUM_SEED=$$KVORUM_SEED"
	$(GOTEST) -count=1 -parallel 4 $(TESTFLAGS) $(or $(PKG),$(UNIT_PKGS) $(SYSTEM_PKGS)) $(SHARE)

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
	$(GOTEST) $(OVERLAP) $(TESTFLAGS) $(UNIT_PKGS)

unit-long:
	$(GOTEST) $(OVERLAP) -run $(call only,$(LONG_UNIT_TESTS)) $(TESTFLAGS) $(call having,$(LONG_UNIT_TESTS)) $(SHARE)

# Conformance, interoperability and histories: they run the built server beside redis-server, which the test cache
# does not know of. Most of the time they wait for servers, so more of them run at a time than there are processors.
system: build
	$(GOTEST) -count=1 -parallel $$((2 * $(CPUS))) $(TESTFLAGS) $(SYSTEM_PKGS)

PEERS ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/kvorum/peers
peers:
	@tools/peers.sh '$(PEERS)'

# The tests with the peers that are quick, and do not depend on the speed of the machine. The step system skips NEWER_TESTS, which
# need the peers, and runs the others with Debian's server.
NEWER_TESTS  := TestAddressForClientsWithValkey TestCommandsWithSeveralDatabases TestSlotStatsAreThoseOfValkey \
	TestSlotsOfValkeyMoveWithAllDatabases TestMovesInTheStreamOfValkey TestDirectivesOfValkeyAreKnown \
	TestValkeyReadsOurFieldsWithTTLs TestGroupsAreReplicated TestGroupRequestsGetTheRepliesOfRedis \
	TestZonesWithValkey TestManagerFindsKeysThatRedisConceals TestFieldTTLsOfValkeyAreBackedUp
NEWER_PKGS   := ./test/backup ./test/cluster ./test/conformance ./test/interop ./test/rdb $(SHARE)
ROLE_TESTS   := TestEachTypeIsReplicated TestAmbiguousListpacksAreReplicated TestEachKindLeadsAFailover TestEachKindTakesOverFromTheOther \
	TestVerifyFindsExactlyThePlantedDifferences TestEncodingsMakeNoDifference
EACH_PEER     = tools/with-peers.sh '$(PEERS)' --each
newer: build
	@tools/peers.sh '$(PEERS)' || echo 'The installation has failed: the tests that need the missing servers are skipped.'
	@tools/with-peers.sh '$(PEERS)' $(GOTEST) -count=1 -v -run $(call only,$(NEWER_TESTS)) $(TESTFLAGS) $(NEWER_PKGS) | grep -v '^=== '
	@$(EACH_PEER) 'the scripts' $(GOTEST) -count=1 ./command/all ./config $(SHARE) -run Script -oracle @SERVER@
	@$(EACH_PEER) 'the random commands' $(GOTEST) -count=1 ./test/conformance $(SHARE) -run $(call only,TestStreamsOnOneLoop) -streams 10
	@$(EACH_PEER) 'replication, Sentinel and Cluster' $(GOTEST) $(OVERLAP) -count=1 -run $(call only,$(ROLE_TESTS)) $(TESTFLAGS) ./test/interop ./test/ring ./test/cluster ./test/verify $(SHARE)

# What else passes with each peer, but takes long, is random or depends on timing.
LONG_RING_TESTS    := TestCoordinatedFailover TestDeploymentIsExchangedNodeByNode TestMasterIsReplaced TestManualFailover \
	TestSeveralMasters TestPasswords TestScripts TestFailoverWithTLS
LONG_CLUSTER_TESTS := TestReplicasTakeOver TestMovesDoNoHarmToRealReplicas TestRedisCliManagesTheRing TestNodesComeBack \
	TestClusterIsExchangedNodeByNode TestClientsFollowASlot TestShutdownPromotesAReplica TestSlotsAreChangedAsByARealNode \
	TestNoReplicaFollowsAReplica TestRingWithTLS TestImportKeepsValues TestImportOfACluster TestImportAsksSentinels
newer-all: newer
	@$(EACH_PEER) 'the traces' $(GOTEST) -count=1 ./command/all -run Trace -oracle @SERVER@
	@$(EACH_PEER) 'more random commands' $(GOTEST) -count=1 ./test/conformance -skip 'Protocol|ConfigRewriteSameBytes'
	@$(EACH_PEER) 'replication' $(GOTEST) -count=1 -skip 'Libraries|BullMQ|JobQueues|Rueidis|Chaos' $(TESTFLAGS) ./test/interop
	@$(EACH_PEER) 'Sentinel' $(GOTEST) -count=1 -run $(call only,$(LONG_RING_TESTS)) $(TESTFLAGS) ./test/ring
	@$(EACH_PEER) 'Cluster' $(GOTEST) -count=1 -run $(call only,$(LONG_CLUSTER_TESTS)) $(TESTFLAGS) ./test/cluster

# Builds with the race detector also have all checks of memdebug: internal/lint holds them to the same files.
# They share no package with other builds, so they leave out the profile and DWARF, which only cost time here.
# The parallel tests of server get a run of their own: beside them, the serial ones of engine starve until their timeout.
RACETEST = CGO_ENABLED=1 $(GOTEST) $(OVERLAP) -pgo=off -gcflags=all=-dwarf=false -short -race $(TESTFLAGS)
race:
	status=0; \
	$(RACETEST) $(filter-out ./server/...,$(RACE_PKGS)) || status=1; \
	$(RACETEST) ./server/... || status=1; \
	exit $$status

# For machines without a C compiler, which the race detector needs.
memdebug:
	$(GOTEST) $(OVERLAP) -short -tags memdebug $(TESTFLAGS) $(MEMDEBUG_PKGS)
	$(GOTEST) -short -tags memdebug $(TESTFLAGS) ./server ./kvorumtest -run LargeValue

portable:
	$(GOTEST) $(OVERLAP) -short -tags portable $(TESTFLAGS) $(PORTABLE_PKGS) $(SHARE)

# The lab needs the portable event loop, and access to a table of the runtime: see test/lab/virtualtime.go.
LABTEST = $(GOTEST) -tags portable -ldflags=-checklinkname=0 -count=1 ./test/lab $(SHARE)
PERCENT ?= 100
.PHONY: lab untimed
lab: HANGS = -timeout 0
lab:
	$(LABTEST) $(HANGS) -v -run '$(RUN)' -percent $(PERCENT) $(TESTFLAGS) | sed '/^ *--- PASS/d'

# These have no real timers, so they can use the CPU time that the other steps leave.
untimed: PERCENT = 5
untimed: lab cross

# The system tests are for Linux, and their libraries take as long to compile as all else. Nobody runs these builds:
# without optimization they take a quarter less time.
cross: PLAIN := -pgo=off -gcflags='all=-N -l -dwarf=false'
cross:
	@for t in $(CROSS); do \
		echo "$$t"; \
		export GOOS=$${t%/*} GOARCH=$${t#*/}; \
		$(GO) vet $(PLAIN) $$($(GO) list ./... | grep -v '^kvorum/test'); \
		$(GO) build $(PLAIN) -o /dev/null ./cmd/kvorum; \
	done
	@echo darwin/amd64 # what differs from both others is in no test
	@GOOS=darwin GOARCH=amd64 $(GO) build $(PLAIN) -o /dev/null ./cmd/kvorum

fuzz:
	tools/fuzz.sh $(FUZZTIME) ./...
	tools/fuzz.sh $(FUZZTIME) -tags memdebug $(MEMDEBUG_PKGS)

fuzz-short:
	@tools/fuzz.sh --unguided 1s ./...

# Each family of commands has scripts, and config has some.
ORACLE = -oracle "$${REDIS_SERVER:-redis-server}" $(if $(REWRITE),-rewrite)
FAMILY = $(notdir $(PKG))
scripts: deps
	$(if $(filter config,$(FAMILY)),,$(GO) test -count=1 ./command/all -run 'Script/^$(FAMILY)/$(RUN)' $(ORACLE))
	$(if $(filter-out config,$(FAMILY)),,$(GO) test -count=1 ./config -run 'Script/$(RUN)' $(ORACLE))

reference:
	$(GO) test -count=1 ./test/reference -update

profile:
	@tmp=$$(mktemp -d) && trap 'rm -r $$tmp' EXIT && \
	$(GO) test -pgo=off ./engine -run '^$$' -bench '100K|Push|Pop|Add|LRange' -o $$tmp/test -cpuprofile $$tmp/cpu && \
	$(GO) test -pgo=off ./proxy -run '^$$' -bench Pipelines -benchtime 3s -o $$tmp/test -cpuprofile $$tmp/proxy && \
	$(GO) test -pgo=off ./bench/load -run '^$$' -bench Server -benchtime 3s -o $$tmp/test -cpuprofile $$tmp/server && \
	$(GO) tool pprof -proto $$tmp/cpu $$tmp/proxy $$tmp/server >$$tmp/profile && cp $$tmp/profile $(PROFILE)

bench: build
	$(GO) run ./bench -peers '$(PEERS)' $(BENCHFLAGS)

soak: build
	$(GO) run ./bench/soak -time $(SOAKTIME) $(SOAKFLAGS)

# A test that fails prints its seed: `make random RANDOMFLAGS='-seed N -run Storm'` begins with it.
random: deps
	$(GO) test -count=1 -timeout 0 ./test/conformance -time $(RANDOMTIME) $(RANDOMFLAGS)

# The build tag compressall has debug-value-compression in force everywhere. Tests that count allocations or bytes, or look into records, are left out.
# With -race, so is one whose replica would fall behind a busy Redis without end.
COMPRESSED = -tags 'compressall $(COMPRESSTAGS)' $(COMPRESSFLAGS)
compressed: export KVORUM_SERVER := $(CURDIR)/bin/kvorum-compressall
compressed: export CGO_ENABLED := $(if $(filter -race,$(COMPRESSFLAGS)),1,0)
compressed: deps
	$(GO) build $(COMPRESSED) -o '$(CURDIR)/bin/kvorum-compressall' ./cmd/kvorum
	$(GOTEST) $(COMPRESSED) -count=1 ./command/all -skip 'EveryType|DoNotAllocate|Aging'
	$(GOTEST) $(COMPRESSED) -count=1 ./engine -run 'Snapshot|Long|Block|Replica|Feed' -skip Eviction
	$(GOTEST) $(COMPRESSED) -count=1 ./test/conformance -run 'Streams|Storm|Tracking'
	$(GOTEST) $(COMPRESSED) -count=1 ./test/rdb ./test/metamorphic ./test/crash
	$(GOTEST) $(COMPRESSED) -count=1 ./test/interop -run 'Replica|Chain|Restart|Log|Migrate' $(if $(filter -race,$(COMPRESSFLAGS)),-skip ReplicaGoesOnFromItsLog)
	$(GOTEST) $(COMPRESSED) -count=1 ./test/cluster -run 'Move|ImportKeepsValues'

lua:
	KVORUM_LUA=100000 $(GO) test -count=1 $(HANGS) -v -run '^TestRandomPrograms$$' ./script/lualib

crash:
	KVORUM_CRASHES=all KVORUM_KILLS=200 $(GO) test -count=1 -timeout 0 -v ./test/crash -seeds 500

sim:
	$(GO) test -count=1 -timeout 0 ./test/sim -run 'TestSentinels|TestAllMasters|TestClusters|TestLargeClusters|TestMoves|TestSiteLoss|TestSynchronous' -groups 1000 -rings 1000 -masters 400 -clusters 1000 -nodes 1000 -moves 1000
	$(GO) test -count=1 -timeout 0 ./rules/quorum -seeds 10000

sites: export KVORUM_SERVER ?= $(CURDIR)/bin/kvorum
sites: deps build
	$(GO) test -count=1 -timeout 0 -parallel $$((2 * $(CPUS))) ./test/site -all
	$(GO) test -count=1 -timeout 0 -v -run Figures ./test/site -figures

# The release from which the histories and hosts-test upgrade. Its binary gets its full version, by which the tests tell it from this one.
RELEASED := 0be6aa73
bin/kvorum-$(RELEASED):
	src=$$(mktemp -d); trap 'rm -rf "$$src"' EXIT; git archive $(RELEASED) | tar -x -C "$$src"; \
		version=$$(tools/version.sh "$$($(READ_RELEASE) "$$src/server/main.go")" $(RELEASED)); \
		GOFLAGS=-trimpath $(GO) -C "$$src" build -ldflags "-X kvorum/server.Version=$$version" -o '$(CURDIR)/$@' ./cmd/kvorum

histories: export KVORUM_SERVER ?= $(CURDIR)/bin/kvorum
histories: export KVORUM_RELEASED ?= $(CURDIR)/bin/kvorum-$(RELEASED)
histories: deps build $(if $(KVORUM_RELEASED),,bin/kvorum-$(RELEASED))
	$(GO) test -count=1 -timeout 0 -v -run Histories -skip Operator ./test/quorum -faults 500
	$(GO) test -count=1 -timeout 0 -v -run Operator -parallel $$((2 * $(CPUS))) ./test/quorum \
		-deployments 50 -faults 20 -slow -recovery 10s
	$(GO) test -count=1 -timeout 0 -v -run AsynchronousDeployments -parallel $$((6 * $(CPUS))) ./test/quorum \
		-deployments 36 -faults 14 -slow -recovery 20s

chaos:
	KVORUM_CHAOS=8 $(GO) test -count=1 -timeout 900s -v -run '^TestChaos$$' ./test/interop

dashboard: build
	@tools/deps.sh browser
	KVORUM_SERVER='$(CURDIR)/bin/kvorum' KVORUM_BROWSER=1 KVORUM_PICTURES='$(CURDIR)/bin/pictures' $(GO) test -count=1 $(HANGS) -run Browser ./test/dashboard

metrics:
	@tools/deps.sh prometheus
	KVORUM_PROMETHEUS=1 $(GO) test -count=1 $(HANGS) ./test/metrics

move:
	@tools/deps.sh coordinators
	KVORUM_MOVES=all $(GO) test -count=1 -timeout 3600s -v ./test/move

backup: build
	@tools/peers.sh '$(PEERS)' seaweedfs
	SEAWEEDFS='$(PEERS)/seaweedfs/bin/weed' KVORUM_SERVER='$(CURDIR)/bin/kvorum' $(GO) test -count=1 -timeout 1800s -v ./test/backup -restores 100

suite: suite-src build
	$(GO) run ./test/suite -src $(SRC) $(SUITEFLAGS)

suite-src:
	@if [ -z "$(SRC)" ]; then echo "usage: make suite SRC=DIR   (a checkout of Valkey 9.1)"; exit 2; fi

REDIS_LINKS := redis-server redis-sentinel redis-cli redis-benchmark redis-check-rdb redis-check-aof

# sudo usually takes Go out of PATH. Then a binary of this version is installed as it is, or Go is taken from where its installer puts it.
# The version does not tell two states of a modified tree apart, so the binary must also be newer than the modified files and all sources.
built:
	@if command -v '$(firstword $(GO))' >/dev/null; then $(MAKE) --no-print-directory build; \
	elif bin/kvorum version 2>/dev/null | tr ' =()' '\n' | grep -xF '$(VERSION)' >/dev/null && \
		[ -z "$$(git diff --name-only HEAD 2>/dev/null | while read -r f; do [ bin/kvorum -nt "$$f" ] || echo "$$f"; done)" ] && \
		[ -z "$$(find . -type f -newer bin/kvorum \( -name '*.go' -o -name go.mod -o -path './programs/dashboard/*' -o -path './admin/text/*' \))" ]; then :; \
	elif [ -x /usr/local/go/bin/go ]; then PATH="$$PATH:/usr/local/go/bin" $(MAKE) --no-print-directory build; \
	else echo 'Go is not in PATH, and bin/kvorum is missing or outdated. Run "make build" without sudo first.' >&2; exit 1; fi
	@[ -z "$${SUDO_UID:-}" ] || chown -R --reference=. bin || true

install: built
	install -d '$(DESTDIR)$(PREFIX)/bin'
	install -m 755 bin/kvorum '$(DESTDIR)$(PREFIX)/bin/kvorum'
	tools/describe.sh '$(DESTDIR)$(PREFIX)/share'
ifneq ($(REDIS_NAMES),)
	@for n in $(REDIS_LINKS); do \
		echo "ln -sf kvorum $(DESTDIR)$(PREFIX)/bin/$$n"; \
		ln -sf kvorum "$(DESTDIR)$(PREFIX)/bin/$$n"; \
	done
endif
ifeq ($(DESTDIR),)
	@case ":$$PATH:" in \
	*':$(abspath $(PREFIX))/bin:'*) ;; \
	*) echo 'The shell will not find kvorum: $(abspath $(PREFIX))/bin is not in PATH. For bash, put this line into ~/.bashrc:'; \
		echo '  export PATH="$(abspath $(PREFIX))/bin:$$PATH"' ;; \
	esac
endif

# Without symbols the binary is a quarter smaller. Reports of crashes need none.
package: LDFLAGS += -s -w
ifeq ($(if $(GOARCH),$(filter-out $(shell $(GO) env GOHOSTARCH),$(GOARCH))),)
package: build
	tools/package.sh '$(VERSION)'
else
# The binary for another CPU does not run here, so one for this machine writes the manual pages.
package:
	GOARCH=$$($(GO) env GOHOSTARCH) $(GO) build -ldflags '$(LDFLAGS)' -o bin/kvorum ./cmd/kvorum
	$(GO) build -ldflags '$(LDFLAGS)' -o bin/linux-$(GOARCH)/kvorum ./cmd/kvorum
	BINARY=bin/linux-$(GOARCH)/kvorum NATIVE_BINARY=bin/kvorum tools/package.sh '$(VERSION)'
endif

# For CI: the package is installed into an empty root and serves there.
package-try: package
	tools/try-package.sh 'dist/kvorum_$(VERSION)_$(shell $(GO) env GOARCH).deb'

hosts-test: package bin/kvorum-$(RELEASED).deb
	@tools/deps.sh hosts
	KVORUM_STRICT=1 KVORUM_HOSTS="$$(mktemp -u -p /var/tmp kvorum-hosts.XXXXXX)" $(GOTEST) -timeout 7200s -count=1 -v $(TESTFLAGS) \
		-exec "'$(CURDIR)/tools/hosts.sh' with '$(CURDIR)/dist/kvorum_$(VERSION)_$(shell $(GO) env GOARCH).deb'" ./test/production -hosts \
		-released '$(CURDIR)/bin/kvorum-$(RELEASED).deb' -tarball '$(CURDIR)/dist/kvorum-$(VERSION)-linux-$(shell $(GO) env GOARCH).tar.gz'

# With that release's own units and maintainer scripts.
bin/kvorum-$(RELEASED).deb: bin/kvorum-$(RELEASED)
	src=$$(mktemp -d); trap 'rm -rf "$$src"' EXIT; git archive $(RELEASED) | tar -x -C "$$src"; \
		BINARY='$(CURDIR)/$<' "$$src/tools/package.sh" 0~$(RELEASED) && mv "$$src"/dist/*.deb $@

KERNELS ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/kvorum/arm64
arm64-test: build
	@KVORUM_NO_NODE=1 tools/deps.sh arm64
	GOOS=linux GOARCH=arm64 $(GO) build -ldflags '$(LDFLAGS)' -o bin/linux-arm64/kvorum ./cmd/kvorum
	GO='$(GO)' tools/arm64/run.sh '$(KERNELS)' $(PAGES)

ARCHS ?= amd64 arm64
image: LDFLAGS += -s -w
image:
	for arch in $(ARCHS); do GOOS=linux GOARCH=$$arch $(GO) build -ldflags '$(LDFLAGS)' -o bin/linux-$$arch/kvorum ./cmd/kvorum; done
	tools/image.sh $(RELEASE) '$(VERSION)' $(foreach arch,$(ARCHS),$(arch)=bin/linux-$(arch)/kvorum)

# test/kube is a module of its own, so that the program does not depend on Helm and Kubernetes.
KUBETEST = KVORUM_IMAGE='$(CURDIR)/dist/image' KVORUM_IMAGE_TAG=$(RELEASE) KVORUM_IMAGE_ARCHS='$(ARCHS)' \
	$(GO) -C test/kube test -pgo=off -count=1 $(HANGS) $(TESTFLAGS)
image-test: image
	@tools/deps.sh containers
	$(KUBETEST) ./image

KUBETOOLS ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/kvorum/kube
chart-test: HANGS = -timeout 7200s
chart-test: ARCHS = $(shell $(GO) env GOHOSTARCH)
chart-test: image
	@tools/deps.sh containers
	@tools/kube-tools.sh '$(KUBETOOLS)'
	PATH='$(abspath $(KUBETOOLS))/helm4/bin':"$$PATH" $(KUBETEST) ./chart
	KVORUM_KUBE_TOOLS='$(abspath $(KUBETOOLS))' $(KUBETEST) -parallel 2 -v ./release $(CHARTFLAGS)

clean:
	rm -rf bin dist
