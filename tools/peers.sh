#!/usr/bin/env bash
# usage: tools/peers.sh DIR [seaweedfs]
#
# Installs the newer servers that tests compare with from conda-forge, unless they are there: Redis into DIR/redis and Valkey
# into DIR/valkey, each with its tools. Without micromamba it installs nothing, and succeeds. With the second argument it installs
# the S3 service SeaweedFS into DIR/seaweedfs instead.
set -eu -o pipefail

if [ $# -lt 1 ] || [ "${2:-seaweedfs}" != seaweedfs ]; then
	echo "usage: tools/peers.sh DIR [seaweedfs]" >&2
	exit 2
fi
mkdir -p "$1"
cd "$1"

# conda NAME PACKAGE makes the environment NAME. The file NAME.done names the package of a complete one.
conda() {
	[ "$(cat "$1.done" 2>/dev/null)" != "$2" ] || return 0
	rm -rf "$1.done" "$1"
	if ! command -v micromamba >/dev/null; then
		echo "Skipping $2, and the tests that need it: it comes from conda-forge, and micromamba is not in PATH."
		return 0
	fi
	echo "Installing $2 from conda-forge into $PWD/$1"
	micromamba create --yes --quiet --prefix "$PWD/$1" --override-channels --channel conda-forge "$2"
	echo "$2" >"$1.done"
}
if [ $# -gt 1 ]; then
	conda seaweedfs seaweedfs=4.18
	exit
fi
conda redis redis-server=8.8.0
conda valkey valkey-server=9.1.0
