#!/usr/bin/env bash
# Installs what the tests need beside Go: a real redis-server and its tools to
# compare with, the real twemproxy, HAProxy, memcached, Lua and exporter for Prometheus, openssl, tcl for the Tcl suite, a C compiler for the race
# detector, ip for tests in network namespaces, redis-py, phpredis, Celery, RQ and Sidekiq, node with npm and the client
# libraries of test/interop/node. KVORUM_NO_NODE=1 leaves the last two out, and their tests then
# say that they are skipped.
# Arguments name groups of further programs, which only some targets of make need.
# Does nothing when all is there. The services of the packages are not started:
# tests start their own servers.
set -u -o pipefail
cd "$(dirname "$0")/.."

need=()
want() { # want PROGRAM PACKAGE...
	command -v "$1" >/dev/null 2>&1 || { shift; need+=("$@"); }
}
want redis-server redis-server
want redis-cli redis-tools
want redis-benchmark redis-tools
PATH=$PATH:/usr/sbin want nutcracker nutcracker
PATH=$PATH:/usr/sbin want haproxy haproxy
want memcached memcached
want prometheus-redis-exporter prometheus-redis-exporter
want tclsh tcl
want lua5.1 lua5.1
want openssl openssl
want gcc gcc libc6-dev
[ "$(uname -s)" != Linux ] || want ip iproute2
if [ -z "${KVORUM_NO_NODE:-}" ]; then
	want node nodejs
	want npm npm
fi
[ -e /usr/lib/python3/dist-packages/celery ] || need+=(python3-celery)
[ -e /usr/lib/python3/dist-packages/redis ] || need+=(python3-redis)
[ -e /usr/lib/python3/dist-packages/rq ] || need+=(python3-rq)
want php php-cli
php --ri redis >/dev/null 2>&1 || need+=(php-redis)
want sidekiq ruby-sidekiq
for group in "$@"; do
	case $group in
	browser)
		want chromium chromium
		[ -e /usr/share/fonts/opentype/noto/NotoSansCJK-Regular.ttc ] || need+=(fonts-noto-cjk)
		;;
	arm64) want qemu-system-aarch64 qemu-system-arm; want cpio cpio ;;
	prometheus) want promtool prometheus ;;
	containers) want umoci umoci; want nsenter util-linux ;;
	hosts) PATH=$PATH:/usr/sbin want debootstrap debootstrap; want nsenter util-linux ;;
	model) want spin spin ;;
	bench) want etcd etcd-server; PATH=$PATH:/usr/sbin want nft nftables; PATH=$PATH:/usr/sbin want mkfs.ext4 e2fsprogs ;;
	coordinators) want etcd etcd-server; [ -e /usr/share/java/zookeeper.jar ] || need+=(zookeeper) ;;
	*) echo "There is no group of programs called $group." >&2 && exit 2 ;;
	esac
done
# The model alone needs nothing else, and no client library.
if [ "$*" = model ]; then
	need=()
	KVORUM_NO_NODE=1
	want spin spin
	want gcc gcc libc6-dev
fi

if ! command -v go >/dev/null 2>&1; then
	echo "Go is missing: install Go 1.26 or later from https://go.dev/dl/ and put it in PATH." >&2
	exit 1
fi

# client_libraries installs what the lock file says, unless that is in place.
client_libraries() {
	local dir=test/interop/node
	[ -z "${KVORUM_NO_NODE:-}" ] || return 0
	[ "$dir/node_modules/.package-lock.json" -nt "$dir/package-lock.json" ] && return
	echo "installing the client libraries of $dir"
	npm --prefix "$dir" ci --loglevel=error --fetch-timeout=30000 </dev/null && return
	echo "npm could not install the client libraries that test/interop runs." >&2
	echo "Install them by hand:  npm --prefix $dir ci" >&2
	echo "or test without them:  KVORUM_NO_NODE=1 make test-all" >&2
	return 1
}
if [ "${#need[@]}" -eq 0 ]; then
	client_libraries
	exit
fi

packages=$(printf '%s\n' "${need[@]}" | sort -u | tr '\n' ' ')
give_up() {
	echo "The tests need these Debian packages: $packages" >&2
	echo "$1" >&2
	echo "Install them by hand, for instance: sudo apt-get install $packages" >&2
	case " $packages" in *" nodejs "* | *" npm "*) echo "KVORUM_NO_NODE=1 leaves node and npm out." >&2 ;; esac
	exit 1
}

command -v apt-get >/dev/null 2>&1 || give_up "This system has no apt-get."
as_root=()
if [ "$(id -u)" -ne 0 ]; then
	sudo -n true >/dev/null 2>&1 || give_up "Installing needs root, and sudo would ask for a password."
	as_root=(sudo -n)
fi

# Debian asks policy-rc.d before it starts a service; 101 forbids it. One that
# exists already is the administrator's and stays.
policy=/usr/sbin/policy-rc.d
if [ ! -e "$policy" ]; then
	printf '#!/bin/sh\nexit 101\n' | "${as_root[@]}" tee "$policy" >/dev/null
	"${as_root[@]}" chmod 755 "$policy"
	trap '"${as_root[@]}" rm -f "$policy"' EXIT
fi

export DEBIAN_FRONTEND=noninteractive
install() {
	# shellcheck disable=SC2086 # a list of words
	"${as_root[@]}" apt-get install -y -q --no-install-recommends $packages </dev/null
}
echo "installing $packages"
install || { "${as_root[@]}" apt-get update -q </dev/null && install; } || give_up "apt-get could not install them."
client_libraries
