#!/usr/bin/env bash
# usage: tools/arm64/fetch.sh DIR
#
# Puts Debian's arm64 kernels and BusyBox into DIR, unless they are there: vmlinuz-4096, vmlinuz-16384 and busybox. They come from
# this machine's Debian mirror, or from DEBIAN_MIRROR. apt verifies them with lists of its own, so nothing is installed.
set -eu -o pipefail
suite=trixie # the first with a kernel for pages of 16 KB

mkdir -p "$1"
cd "$1"
[ ! -e busybox ] || exit 0

# shellcheck disable=SC2016 # a field of apt
mirror=${DEBIAN_MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)}
if [ -z "$mirror" ]; then
	echo "apt knows no Debian mirror: run apt-get update, or set DEBIAN_MIRROR." >&2
	exit 1
fi
state=$(mktemp -d)
trap 'rm -rf "$state"' EXIT
mkdir -p "$state/lists/partial"
echo "deb [target=Packages signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main" >"$state/sources.list"
apt=(-qq -o "Dir::Etc::SourceList=$state/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$state/lists" -o "Dir::Cache=$state"
	-o Dir::State::status=/dev/null -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o "APT::Sandbox::User=$(id -un)")
apt-get "${apt[@]}" update

# extract PACKAGE PATTERN FILE saves one file of a package.
extract() {
	echo "fetching $1"
	(cd "$state" && apt-get "${apt[@]}" download "$1")
	dpkg-deb --fsys-tarfile "$state/$1"_*.deb | tar -xO --wildcards "$2" >"$3.new"
	mv "$3.new" "$3"
}
kernel() { apt-cache "${apt[@]}" depends "$1" | sed -n 's/^ *Depends: \(linux-image-.*\)/\1/p'; }

extract "$(LC_ALL=C kernel linux-image-arm64)" './boot/vmlinuz-*' vmlinuz-4096
extract "$(LC_ALL=C kernel linux-image-arm64-16k)" './boot/vmlinuz-*' vmlinuz-16384
extract busybox-static '*/bin/busybox' busybox
