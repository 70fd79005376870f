#!/usr/bin/env bash
# usage: tools/try-package.sh FILE.deb
#
# Installs the package into an empty root, has the installed server serve with the installed
# configuration, and looks whether data survive an upgrade from a snapshot, and a crash. A Sentinel starts, too.
set -eu -o pipefail
cd "$(dirname "$0")/.."

# A package of a newer commit is an upgrade for dpkg.
older=
for commit in $(git rev-list --first-parent --reverse -10 HEAD 2>/dev/null); do
	newer=$(tools/version.sh 0.1.0 "$commit")
	if [ -n "$older" ] && ! dpkg --compare-versions "$older" lt "$newer"; then
		echo "dpkg takes $newer for older than $older, the version of the commit before" >&2
		exit 1
	fi
	older=$newer
done

if [ "$(id -u)" -ne 0 ]; then
	echo "skipped: only root can install a package" >&2
	exit 0
fi
deb=$(realpath "$1")
if command -v lintian >/dev/null; then
	lintian --no-cfg --allow-root --fail-on error "$deb"
fi
root=$(mktemp -d)
chmod 755 "$root" # the service has a user of its own
pid=
finish() {
	[ -z "$pid" ] || kill "$pid" 2>/dev/null || true
	wait
	rm -rf "$root"
}
trap finish EXIT

install -d "$root/var/lib/dpkg/info" "$root/var/lib/dpkg/updates" "$root/etc"
touch "$root/var/lib/dpkg/status" "$root/etc/passwd" "$root/etc/group" "$root/etc/shadow" "$root/etc/gshadow"
dpkg --root="$root" --force-script-chrootless --force-depends --log=/dev/null -i "$deb"

# The links of the manual lead to files of the package.
dpkg-deb -x "$deb" "$root/unpacked" # dpkg may be told to install no documents
find "$root/unpacked" -name '*.md' | while read -r page; do
	{ grep -oP '\]\(\K[^)#: ]+(?=[)#])' "$page" || true; } | while read -r target; do
		[ -e "$(dirname "$page")/$target" ] || { echo "${page#"$root/unpacked"} links to $target, which the package lacks" >&2; exit 1; }
	done
done

# serve starts the server of the package, which sees nothing but the new root, with its own
# configuration; it listens on a socket, as port 6379 of this machine may be somebody else's.
serve() {
	owner=$(sed -n 's/^kvorum:[^:]*:\([0-9]*\):\([0-9]*\):.*/\1:\2/p' "$root/etc/passwd")
	chroot --userspec="$owner" "$root" /usr/bin/kvorum server /etc/kvorum/kvorum.conf \
		--port 0 --unixsocket /var/lib/kvorum/socket "$@" &
	pid=$!
	await
}
# await waits until the process answers.
await() {
	for _ in $(seq 300); do
		[ "$(ask PING)" != PONG ] || return 0
		kill -0 "$pid" 2>/dev/null || break
		sleep 0.1
	done
	echo "the installed program does not answer:" >&2
	cat "$root"/var/log/kvorum/*.log >&2
	return 1
}
ask() { redis-cli -s "$root/var/lib/kvorum/socket" "$@" 2>/dev/null || true; }

serve --appendonly no # as packages up to 0.5.0
[ "$(ask SET greeting hello)" = OK ]
kill "$pid"
wait "$pid"
serve
[ "$(ask APPEND greeting ' again')" = 11 ]
kill -9 "$pid"
wait "$pid" 2>/dev/null || true
serve
[ "$(ask GET greeting)" = 'hello again' ]
[ "$(ask CONFIG REWRITE)" = OK ]
ask SHUTDOWN NOSAVE
wait "$pid"
pid=

# Port 0: the master of the default file may be somebody else's server.
sed -i "s/ 6379 / 0 /" "$root/etc/kvorum/sentinel.conf"
chroot --userspec="$owner" "$root" /usr/bin/kvorum sentinel /etc/kvorum/sentinel.conf --port 0 --unixsocket /var/lib/kvorum/socket &
pid=$!
await
[ "$(ask SENTINEL GET-MASTER-ADDR-BY-NAME mymaster | head -1)" = 127.0.0.1 ]
ask SHUTDOWN
wait "$pid"
pid=
grep -q '^sentinel myid' "$root/etc/kvorum/sentinel.conf"

dpkg --root="$root" --force-script-chrootless --log=/dev/null --purge kvorum
[ ! -e "$root/usr/bin/kvorum" ] && [ -s "$root/var/lib/kvorum/dump.rdb" ]
echo "the package installs, serves, keeps its data and is removed cleanly"
