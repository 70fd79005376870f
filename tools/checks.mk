#
# Longer checks, and generated files:
#   make cover            the coverage of unit tests, the lab and the binary under the system tests, by package; leaves bin/cover/profile
#   make stress           unit and system tests from a fresh seed, or from KVORUM_SEED; PKG=./data/... limits the packages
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
#   make model            checks the Spin model of min-sync-replicas exhaustively, and that each of its rules is needed;
#                         ROWS=keepPromise prints the counterexample of a row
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

FUZZTIME   ?= 30s
RANDOMTIME ?= 10m
SOAKTIME   ?= 20m
ENDLESS     = $(LONGTEST) -count=1 -timeout 0

.PHONY: cover stress newer-all fuzz scripts random compressed lua crash sim model histories sites chaos dashboard metrics move backup \
	reference profile bench soak suite suite-src

# The targets that search for bugs get a fresh seed. All others keep that of internal/seed.
FRESH_SEED := $(shell echo $$((RANDOM * 32768 + RANDOM + 1)))
stress random lua crash chaos histories backup chart-test: export KVORUM_SEED ?= $(FRESH_SEED)

stress newer-all sites histories: export KVORUM_SERVER ?= $(if $(KVORUM_BUILDFLAGS),,$(CURDIR)/bin/kvorum)

# The binary counts for the tests that run it, and the test binaries for all that they link. A failed test still leaves the table.
COVER := -cover -coverpkg=./...
COVERDIR := $(CURDIR)/bin/cover
COVERTEST = $(LONGTEST) $(COVER) -exec 'env GOCOVERDIR=$(COVERDIR)/raw' $(TESTFLAGS)
cover: export KVORUM_SERVER := $(COVERDIR)/kvorum
cover:
	rm -rf '$(COVERDIR)' && mkdir -p '$(COVERDIR)/raw'
	$(GO) build $(COVER) -ldflags '$(LDFLAGS)' -o '$(KVORUM_SERVER)' ./cmd/kvorum
	@status=0; \
	$(COVERTEST) $(OVERLAP) -count=1 $(call tests,unit) -test.gocoverdir='$(COVERDIR)/raw' || status=1; \
	$(COVERTEST) -count=1 -parallel $$((2 * $(CPUS))) $(call tests,system) -test.gocoverdir='$(COVERDIR)/raw' || status=1; \
	$(COVERTEST) $(LAB) -percent 5 -test.gocoverdir='$(COVERDIR)/raw' || status=1; \
	$(GO) tool covdata textfmt -i '$(COVERDIR)/raw' -o '$(COVERDIR)/profile'; \
	$(GO) run ./internal/covertable <'$(COVERDIR)/profile'; \
	exit $$status

stress: build
	@echo "KVORUM_SEED=$$KVORUM_SEED"
	$(LONGTEST) -count=1 -parallel 4 $(TESTFLAGS) $(or $(PKG),./...) $(SHARE)

# What else passes with each newer server, but takes long, is random or depends on timing.
newer-all: export KVORUM_LONG := 1
newer-all: newer
	@$(EACH_PEER) 'the traces' $(GOTEST) -count=1 ./command/all -run Trace -oracle @SERVER@
	@$(EACH_PEER) 'more random commands' $(GOTEST) -count=1 ./test/conformance -skip 'Protocol|ConfigRewriteSameBytes'
	@$(EACH_PEER) 'replication' $(GOTEST) -count=1 -skip 'Libraries|BullMQ|JobQueues|Rueidis|Chaos' $(TESTFLAGS) ./test/interop
	@$(EACH_PEER) 'Sentinel and Cluster' $(GOTEST) -count=1 -p 1 $(TESTFLAGS) $(call tests,peers-long)

fuzz:
	tools/fuzz.sh $(FUZZTIME) ./...
	tools/fuzz.sh $(FUZZTIME) -tags memdebug $(call tests,memdebug)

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
	$(ENDLESS) ./test/conformance -time $(RANDOMTIME) $(RANDOMFLAGS)

# The build tag compressall has debug-value-compression in force everywhere. Tests that count allocations or bytes, or look into records, are left out.
# With -race, so is one whose replica would fall behind a busy Redis without end.
COMPRESSED = -tags 'compressall $(COMPRESSTAGS)' $(COMPRESSFLAGS)
compressed: export KVORUM_SERVER := $(CURDIR)/bin/kvorum-compressall
compressed: export CGO_ENABLED := $(if $(filter -race,$(COMPRESSFLAGS)),1,0)
compressed: deps
	$(GO) build $(COMPRESSED) -o '$(CURDIR)/bin/kvorum-compressall' ./cmd/kvorum
	$(LONGTEST) $(COMPRESSED) -count=1 ./command/all -skip 'EveryType|DoNotAllocate|Aging'
	$(LONGTEST) $(COMPRESSED) -count=1 ./engine -run 'Snapshot|Long|Block|Replica|Feed' -skip Eviction
	$(LONGTEST) $(COMPRESSED) -count=1 ./test/conformance -run 'Streams|Storm|Tracking'
	$(LONGTEST) $(COMPRESSED) -count=1 ./test/rdb ./test/metamorphic ./test/crash
	$(LONGTEST) $(COMPRESSED) -count=1 ./test/interop -run 'Replica|Chain|Restart|Log|Migrate' $(if $(filter -race,$(COMPRESSFLAGS)),-skip ReplicaGoesOnFromItsLog)
	$(LONGTEST) $(COMPRESSED) -count=1 ./test/cluster -run 'Move|ImportKeepsValues'

lua:
	KVORUM_LUA=100000 $(GO) test -count=1 $(HANGS) -v -run '^TestRandomPrograms$$' ./script/lualib

crash:
	KVORUM_CRASHES=all KVORUM_KILLS=200 $(ENDLESS) -v ./test/crash -seeds 500

sim:
	$(ENDLESS) ./test/sim -run 'TestSentinels|TestAllMasters|TestClusters|TestLargeClusters|TestMoves|TestSiteLoss|TestSynchronous' -groups 1000 -rings 1000 -masters 400 -clusters 1000 -nodes 1000 -moves 1000
	$(ENDLESS) ./rules/quorum -seeds 10000

model:
	@tools/deps.sh model
	@rules/quorum/model/check.sh $(ROWS)

sites: deps build
	$(ENDLESS) -parallel $$((2 * $(CPUS))) ./test/site -all
	$(ENDLESS) -v -run Figures ./test/site -figures

histories: export KVORUM_RELEASED ?= $(CURDIR)/bin/kvorum-$(RELEASED)
histories: deps build $(if $(KVORUM_RELEASED),,bin/kvorum-$(RELEASED))
	$(ENDLESS) -v -run Histories -skip Operator ./test/quorum -faults 500
	$(ENDLESS) -v -run Operator -parallel $$((2 * $(CPUS))) ./test/quorum \
		-deployments 50 -faults 20 -slow -recovery 10s
	$(ENDLESS) -v -run AsynchronousDeployments -parallel $$((6 * $(CPUS))) ./test/quorum \
		-deployments 36 -faults 14 -slow -recovery 20s

chaos:
	KVORUM_CHAOS=8 $(LONGTEST) -count=1 -timeout 900s -v -run '^TestChaos$$' ./test/interop

dashboard: build
	@tools/deps.sh browser
	KVORUM_SERVER='$(CURDIR)/bin/kvorum' KVORUM_BROWSER=1 KVORUM_PICTURES='$(CURDIR)/bin/pictures' $(GO) test -count=1 $(HANGS) -run Browser ./test/dashboard

metrics:
	@tools/deps.sh prometheus
	KVORUM_PROMETHEUS=1 $(LONGTEST) -count=1 ./test/metrics

move:
	@tools/deps.sh coordinators
	KVORUM_MOVES=all $(LONGTEST) -count=1 -timeout 3600s -v ./test/move

backup: build
	@tools/peers.sh '$(PEERS)' seaweedfs
	SEAWEEDFS='$(PEERS)/seaweedfs/bin/weed' KVORUM_SERVER='$(CURDIR)/bin/kvorum' $(LONGTEST) -count=1 -timeout 1800s -v ./test/backup -restores 100

suite: suite-src build
	$(GO) run ./test/suite -src $(SRC) $(SUITEFLAGS)

suite-src:
	@if [ -z "$(SRC)" ]; then echo "usage: make suite SRC=DIR   (a checkout of Valkey 9.1)"; exit 2; fi
