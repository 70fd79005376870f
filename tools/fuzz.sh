#!/usr/bin/env bash
# usage: tools/fuzz.sh [--unguided] TIME [go test flags] PACKAGES
#
# Runs every fuzz target of the packages for TIME each, as many packages at a time as there
# are processors: much of a short run is compiling and linking, which is done once for
# each. Inputs that led to new code are where Go keeps them, for the next run. One that fails
# is kept under the package's testdata/fuzz and becomes a test once committed.
#
# --unguided leaves out the counters by which Go sees that an input reaches new code. For runs of a second: these
# reach as much code without them, and all packages need not be compiled again.
set -u -o pipefail # and bash 3.2, as on macOS: empty arrays need the + form
cd "$(dirname "$0")/.."

# How this script calls itself for one package.
if [ "${1-}" = --package ]; then # --package DIR PACKAGE TIME BUILDFLAGS
	dir=$2 package=$3 fuzztime=$4
	work=$(mktemp -d)
	trap 'rm -rf "$work"' EXIT
	# shellcheck disable=SC2086 # flags are words
	go test $5 -vet=off -ldflags='-s -w' -c -o "$work/test" "$package" || exit 1
	cd "$dir" || exit 1
	targets=$("$work/test" -test.list '^Fuzz') || { echo "$targets"; exit 1; }
	status=0
	for target in $targets; do
		# Making each new input as small as possible would take nearly all of the time.
		if "$work/test" -test.run '^$' -test.fuzz "^$target\$" -test.fuzztime "$fuzztime" -test.fuzzminimizetime 1x -test.parallel 1 \
			-test.fuzzcachedir "$(go env GOCACHE)/fuzz/$package" >"$work/log" 2>&1; then
			printf 'ok    %-32s %s\n' "$package" "$target"
		# A worker that is late at the very end of its time is reported as this error
		# without an input: nothing was found.
		elif grep -q 'context deadline exceeded' "$work/log" && ! grep -q 'Failing input written' "$work/log"; then
			printf 'ok    %-32s %s (a worker ended late)\n' "$package" "$target"
		else
			printf 'FAIL  %-32s %s\n%s\n' "$package" "$target" "$(cat "$work/log")"
			status=1
		fi
	done
	exit "$status"
fi

guide=-fuzz=.
if [ "${1-}" = --unguided ]; then
	guide=
	shift
fi
fuzztime=$1
shift
flags=()
while [ $# -gt 0 ] && [[ $1 == -* ]]; do
	flags+=("$1" "$2")
	shift 2
done

packages=$(go list ${flags[@]+"${flags[@]}"} -f '{{.Dir}} {{.ImportPath}}' "$@") || exit 1
while read -r dir package; do
	if grep -qs '^func Fuzz' "$dir"/*_test.go; then
		printf '%s\0%s\0' "$dir" "$package"
	fi
done <<<"$packages" |
	xargs -0 -n 2 -P "$(getconf _NPROCESSORS_ONLN)" sh -c 'exec tools/fuzz.sh --package "$3" "$4" "$1" "$2"' sh "$fuzztime" "$guide ${flags[*]-}"
