#!/usr/bin/env bash
# usage: tools/kube-tools.sh DIR
#
# Unpacks the programs of `make chart-test` into DIR, unless they are there: Kubernetes, etcd, CoreDNS, Helm 3 and Helm 4 from
# conda-forge, and containerd, runc, the CNI plugins and nft from this machine's Debian sources. Nothing is installed, because
# Debian's packages would enable their services.
set -eu -o pipefail

if [ $# -ne 1 ]; then
	echo "usage: tools/kube-tools.sh DIR" >&2
	exit 2
fi
mkdir -p "$1"
cd "$1"

# conda NAME PACKAGE... makes the environment NAME. The file NAME.done lists the packages of a complete one.
conda() {
	[ "$(cat "$1.done" 2>/dev/null)" != "${*:2}" ] || return 0
	if ! command -v micromamba >/dev/null; then
		echo "make chart-test gets Kubernetes and Helm from conda-forge, and needs micromamba in PATH." >&2
		exit 1
	fi
	rm -rf "$1"
	micromamba create --yes --quiet --prefix "$PWD/$1" --override-channels --channel conda-forge "${@:2}"
	echo "${*:2}" >"$1.done"
}
conda kubernetes kubernetes-server=1.34 kubernetes-client=1.34 etcd=3.4 coredns
conda helm3 kubernetes-helm=3
conda helm4 kubernetes-helm=4

packages=(containerd runc containernetworking-plugins nftables libnftables1 libnftnl11 libjansson4 libedit2 libxtables12 libseccomp2)
if [ "$(cat debian.done 2>/dev/null)" != "${packages[*]}" ]; then
	rm -rf debian
	mkdir debian
	(cd debian && apt-get -qq -o "APT::Sandbox::User=$(id -un)" download "${packages[@]}")
	for deb in debian/*.deb; do
		dpkg-deb -x "$deb" debian
		rm "$deb"
	done
	echo "${packages[*]}" >debian.done
fi
