#!/usr/bin/env bash
# usage: tools/package.sh VERSION
#
# Packs bin/kvorum into dist/: a Debian package with a systemd service, and an archive for
# every other Linux. GOARCH names the processor that bin/kvorum was built for. BINARY and DIST name another binary and
# another folder. If BINARY does not run on this machine, NATIVE_BINARY names one of the same version that does.
set -eu -o pipefail
cd "$(dirname "$0")/.."

version=$1
arch=${GOARCH:-$(go env GOARCH)}
BINARY=${BINARY:-bin/kvorum}
native=${NATIVE_BINARY:-$BINARY}
dist=${DIST:-dist}
name=kvorum-$version-linux-$arch
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct 2>/dev/null || date +%s) # the same input gives the same files
export SOURCE_DATE_EPOCH
umask 022
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$dist"

# Documents go where each system looks for them.
documents() {
	install -d "$1"
	cp -r README.md README.zh-CN.md CHANGELOG.md COMPAT.md ARCHITECTURE.md CONTRIBUTING.md LICENSE kvorum.conf sentinel.conf docs "$1"
	cp --parents contrib/prometheus/alerts.yml contrib/grafana/kvorum.json contrib/chart/values.yaml contrib/vip/* \
		test/suite/skip.txt test/sim/testdata/*.txt "$1" # the manual links to them
}

# changes prints the changelog that Debian requires. The changes themselves are in CHANGELOG.md.
changes() {
	printf 'kvorum (%s) unstable; urgency=medium\n\n' "$version"
	printf '  * What each version changes, and the steps to upgrade and roll back:\n    /usr/share/doc/kvorum/CHANGELOG.md\n'
	printf '\n -- %s  %s\n' "$maintainer" "$(date -u -R -d "@$SOURCE_DATE_EPOCH")"
}

maintainer='The kvorum developers <kvorum@packages.invalid>'
root=$work/deb
install -D -m 755 "$BINARY" "$root/usr/bin/kvorum"
documents "$root/usr/share/doc/kvorum"
ln -sf copyright "$root/usr/share/doc/kvorum/LICENSE"
tools/licenses.sh >"$root/usr/share/doc/kvorum/copyright"
changes | gzip -9n >"$root/usr/share/doc/kvorum/changelog.gz"
BINARY=$native tools/describe.sh "$root/usr/share"
gzip -9n "$root"/usr/share/man/man*/*
install -D -m 644 tools/deb/kvorum.conf "$root/etc/kvorum/kvorum.conf"
install -D -m 644 tools/deb/sentinel.conf "$root/usr/share/kvorum/sentinel.conf"
for unit in redis-server redis-sentinel; do
	sed "s|/usr/local/bin|/usr/bin|" "docs/ops/instead-of-$unit.conf" >"$root/usr/share/kvorum/instead-of-$unit.conf"
done
install -m 755 tools/deb/take-over "$root/usr/share/kvorum/take-over"
install -D -m 644 contrib/grafana/kvorum.json "$root/usr/share/kvorum/grafana/kvorum.json"
install -D -m 644 contrib/prometheus/alerts.yml "$root/usr/share/kvorum/prometheus/alerts.yml"
install -D -m 755 contrib/vip/vip.sh "$root/usr/share/kvorum/vip/vip.sh"
install -m 644 contrib/vip/README.md contrib/vip/service.conf "$root/usr/share/kvorum/vip"
install -D -m 644 programs/host/units/logrotate "$root/etc/logrotate.d/kvorum"
install -D -m 644 tools/deb/lintian-overrides "$root/usr/share/lintian/overrides/kvorum"
install -d "$root/lib/systemd/system" "$root/DEBIAN"
# systemd would give its folders the owner and mode of the unit at each start; here they are postinst's, and the
# administrator's after that.
for unit in kvorum.service kvorum-sentinel.service; do
	sed -e 's|/usr/local/bin|/usr/bin|' -e '/^#/d' -e '/^StateDirectoryMode=/d' \
		-e 's|^StateDirectory=kvorum|ReadWritePaths=-/var/lib/kvorum|' \
		-e 's|^LogsDirectory=kvorum|ReadWritePaths=-/var/log/kvorum|' "docs/ops/$unit" >"$root/lib/systemd/system/$unit"
done
for unit in programs/host/units/*.service; do
	cat "$unit" programs/host/units/common >"$root/lib/systemd/system/${unit##*/}"
done
install -m 755 tools/deb/preinst tools/deb/postinst tools/deb/prerm tools/deb/postrm "$root/DEBIAN"
printf '%s\n' /etc/kvorum/kvorum.conf /etc/logrotate.d/kvorum >"$root/DEBIAN/conffiles"
cat >"$root/DEBIAN/control" <<CONTROL
Package: kvorum
Version: $version
Architecture: $arch
Maintainer: $maintainer
Section: database
Priority: optional
Depends: passwd
Recommends: redis-tools
Installed-Size: $(du -sk "$root" | cut -f1)
Description: in-memory data store that speaks the Redis protocol
 Clients, tools, configuration and data files of Redis 7.2 work with it
 unchanged. One static binary serves with all cores, without forks.
CONTROL
(cd "$root" && find . -type f ! -path './DEBIAN/*' -printf '%P\0' | sort -z | xargs -0 md5sum) >"$root/DEBIAN/md5sums"
dpkg-deb --root-owner-group -Zgzip --build "$root" "$dist/kvorum_${version}_$arch.deb" >/dev/null

install -D -m 755 "$BINARY" "$work/$name/bin/kvorum"
documents "$work/$name"
install -m 644 tools/tarball-install.txt "$work/$name/INSTALL"
BINARY=$native tools/describe.sh "$work/$name/share"
tools/licenses.sh >"$work/$name/LICENSES"
tar --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -C "$work" -c "$name" |
	gzip -n >"$dist/$name.tar.gz"

ls -l "$dist/kvorum_${version}_$arch.deb" "$dist/$name.tar.gz"
