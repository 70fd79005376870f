#!/usr/bin/env bash
# usage: tools/with-peers.sh DIR [--each WHAT] COMMAND [ARGS]
#
# Runs a command with REDIS8_SERVER and VALKEY_SERVER set to the servers that tools/peers.sh has installed into DIR, unless they are
# set already. With --each it runs once for each server, which is then REDIS_SERVER and replaces the argument @SERVER@. For a missing
# server it says that WHAT is skipped.
set -u -o pipefail

dir=$(realpath -m "$1")
shift
[ ! -e "$dir/redis.done" ] || export REDIS8_SERVER=${REDIS8_SERVER:-$dir/redis/bin/redis-server}
[ ! -e "$dir/valkey.done" ] || export VALKEY_SERVER=${VALKEY_SERVER:-$dir/valkey/bin/valkey-server}
[ "$1" = --each ] || exec "$@"
what=$2
shift 2

status=0
for peer in "Redis 8.8=${REDIS8_SERVER:-}" "Valkey 9.1=${VALKEY_SERVER:-}"; do
	name=${peer%%=*} server=${peer#*=}
	if [ -z "$server" ]; then
		echo "--- SKIP: $what with $name, which is not installed (make peers needs micromamba)"
		continue
	fi
	echo "$what with $name"
	REDIS_SERVER=$server "${@//@SERVER@/$server}" || status=1
done
exit $status
