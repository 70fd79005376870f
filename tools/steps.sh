#!/usr/bin/env bash
# usage: tools/steps.sh [--background=]TARGET...
#
# Runs make targets one after the other, also after a failure, and ends with a table of their times and the list of those
# that failed. One target may have --background: it runs beside the later ones at the lowest priority, and its output comes last.
set -u -o pipefail
cd "$(dirname "$0")/.."

times=() failed=

# step TARGET COMMAND... runs the command, and records its time and its result for the target.
step() {
	local start=$SECONDS result=ok
	echo "== $1"
	"${@:2}" || result=FAILED failed+=" $1"
	times+=("$(printf '%-12s %4d s  %s' "$1" $((SECONDS - start)) "$result")")
}

background=
start_background() {
	background=$1 log=$(mktemp)
	set -m # a process group of its own, so that an interrupt can stop all of it
	nice -n 19 make --no-print-directory "$background" >"$log" 2>&1 </dev/null &
	job=$!
	set +m
	trap '[ -z "$job" ] || kill -- "-$job" 2>/dev/null; rm -f "$log"' EXIT
}

await_background() {
	wait "$job"
	local status=$?
	job=
	cat "$log"
	return "$status"
}

for target in "$@"; do
	case $target in
	--background=*) start_background "${target#*=}" ;;
	*) step "$target" make --no-print-directory "$target" ;;
	esac
done
[ -z "$background" ] || step "$background" await_background

echo "== times"
printf '%s\n' "${times[@]}" "$(printf '%-12s %4d s' all "$SECONDS")"
if [ -n "$failed" ]; then
	echo "FAILED:$failed"
	exit 1
fi
echo "all passed"
