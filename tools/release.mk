#
# Packages, images and releases:
#   make release-check    .ci/run, sim, lab, model, soak, histories, upgrade-test, hosts-test, arm64-test and bench-released, one after
#                         the other. It takes hours, resumes where it was interrupted, and ends with one table; needs root and micromamba
#   make upgrade-test     the last release opens our files, and its deployments are upgraded under load
#   make bench-released   prints the tables of make bench, also relative to the last release. Two tables fail unless BENCHFLAGS
#                         has -json-module and -bloom-module (docs/benchmarks.md), so give these to release-check as well
#   make image            container images for amd64 and arm64 in dist/image; ARCHS=amd64 for one
#   make image-test       unpacks and starts them as Docker would, the one for the other processor
#                         if qemu-user-static is installed; needs root
#   make chart-test       renders the charts, then runs them with Helm 3 and 4 on a real Kubernetes in namespaces
#                         of its own; needs root and micromamba, and unpacks its programs into KUBETOOLS
#   make hosts-test       docs/ops/production.md on hosts with the package and a real systemd, in namespaces of their own;
#                         needs root, and caches a Debian root. tools/hosts.sh starts such hosts for manual trials
#   make arm64-test       the allocator, the replies and a cluster on Debian's arm64 kernels in QEMU, with pages of 4 and 16 KB;
#                         PAGES=16384 for one. Run it for each release

.PHONY: release-check ci upgrade-test bench-released built install package package-try hosts-test arm64-test image image-test chart-test

# hosts-test has the rolling upgrade from the last release and back.
release-check:
	@STEPS_RECORD=bin/passed-release-checks tools/steps.sh ci sim lab model soak histories upgrade-test hosts-test arm64-test bench-released

ci:
	env -u GOFLAGS -u CGO_ENABLED -u MAKEFLAGS -u MAKELEVEL .ci/run

# The binary of the last release gets its full version, by which the tests tell it from this one. It is compiled with its own
# profile, as it was released: without one it is slower, which would hide regressions from bench-released.
bin/kvorum-$(RELEASED): tools/release.mk
	src=$$(mktemp -d); trap 'rm -rf "$$src"' EXIT; git archive $(RELEASED) | tar -x -C "$$src"; \
		version=$$(tools/version.sh "$$($(READ_RELEASE) "$$src/server/main.go")" $(RELEASED)); \
		GOFLAGS=-trimpath $(GO) -C "$$src" build -pgo=$(PROFILE) -ldflags "-X kvorum/server.Version=$$version" -o '$(CURDIR)/$@' ./cmd/kvorum

upgrade-test: export KVORUM_SERVER ?= $(CURDIR)/bin/kvorum
upgrade-test: export KVORUM_RELEASED := $(CURDIR)/bin/kvorum-$(RELEASED)
upgrade-test: deps build bin/kvorum-$(RELEASED)
	$(LONGTEST) -count=1 $(TESTFLAGS) ./test/upgrade $(SHARE)
	$(LONGTEST) -count=1 $(TESTFLAGS) ./test/quorum $(SHARE) -run Operator -step upgrade -deployments 12

bench-released: build peers bin/kvorum-$(RELEASED)
	@tools/deps.sh bench
	$(GO) run ./bench -peers '$(PEERS)' -page= -earlier bin/kvorum-$(RELEASED) $(BENCHFLAGS)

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
	KVORUM_STRICT=1 KVORUM_HOSTS="$$(mktemp -u -p /var/tmp kvorum-hosts.XXXXXX)" $(LONGTEST) -timeout 7200s -count=1 -v $(TESTFLAGS) \
		-exec "'$(CURDIR)/tools/hosts.sh' with '$(CURDIR)/dist/kvorum_$(VERSION)_$(shell $(GO) env GOARCH).deb'" ./test/production -hosts \
		-released '$(CURDIR)/bin/kvorum-$(RELEASED).deb' -tarball '$(CURDIR)/dist/kvorum-$(VERSION)-linux-$(shell $(GO) env GOARCH).tar.gz'

# With that release's own units and maintainer scripts.
bin/kvorum-$(RELEASED).deb: bin/kvorum-$(RELEASED)
	src=$$(mktemp -d); trap 'rm -rf "$$src"' EXIT; git archive $(RELEASED) | tar -x -C "$$src"; \
		BINARY='$(CURDIR)/$<' "$$src/tools/package.sh" 0~$(RELEASED) && mv "$$src"/dist/*.deb $@

KERNELS ?= $(CACHE)/arm64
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

KUBETOOLS ?= $(CACHE)/kube
chart-test: HANGS = -timeout 7200s
chart-test: ARCHS = $(shell $(GO) env GOHOSTARCH)
chart-test: image
	@tools/deps.sh containers
	@tools/kube-tools.sh '$(KUBETOOLS)'
	PATH='$(abspath $(KUBETOOLS))/helm4/bin':"$$PATH" $(KUBETEST) ./chart
	KVORUM_KUBE_TOOLS='$(abspath $(KUBETOOLS))' $(KUBETEST) -parallel 2 -v ./release $(CHARTFLAGS)
