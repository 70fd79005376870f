#!/usr/bin/env bash
# usage: tools/steps.sh [--background=]TARGET...
#
# Runs make targets one after the other, also after a failure, and ends with a table of their times and the list of those
# that failed. One target may have --background: it runs beside the later ones at the lowest priority, and its output comes last.
#
# After a failed or interrupted run, the next one skips the targets that have passed with the same files and settings.
# RESUME=0 skips nothing, and neither does a run outside of a git checkout. A run whose targets call this script again needs a
# record of its own, which STEPS_RECORD names.
set -u -o pipefail
cd "$(dirname "$0")/.."

times=() failed=
record=${STEPS_RECORD:-bin/passed-steps} # lines of FINGERPRINT TARGET SECONDS
unset STEPS_RECORD

# fingerprint prints a hash of the files that git does not ignore, of Go's version, and of the variables that steps look at.
fingerprint() {
	[ -e .git ] && {
		git rev-parse HEAD && git diff --no-ext-diff --binary HEAD &&
			git ls-files --others --exclude-standard && git ls-files --others --exclude-standard | git hash-object --stdin-paths &&
			${GO:-go} version && id -u && env | grep -E '^(PATH|NUTCRACKER|(KVORUM_|C?GO)[A-Z0-9_]*|[A-Z0-9]*(FLAGS|_SERVER|_SECONDS))=' | sort
	} | git hash-object --stdin
}
tree=$(fingerprint) || tree=
[ "${RESUME-}" != 0 ] || rm -f "$record"

unchanged() { [ -n "$tree" ] && [ "$(fingerprint)" = "$tree" ]; }
has_passed() { [ "${RESUME-}" != 0 ] && grep -qs "^$tree $1 " "$record" && unchanged; }
row() { times+=("$(printf '%-14s %5d s  %s' "$@")"); }

# step TARGET COMMAND... runs the command, and records its time and its result for the target.
step() {
	local start=$SECONDS result=ok
	echo "== $1"
	"${@:2}" || result=FAILED failed+=" $1"
	if [ "$result" = ok ] && unchanged; then
		mkdir -p bin && echo "$tree $1 $((SECONDS - start))" >>"$record"
	fi
	row "$1" $((SECONDS - start)) "$result"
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
	if has_passed "${target#*=}"; then
		row "${target#*=}" "$(sed -n "s/^$tree ${target#*=} //p" "$record" | tail -n 1)" 'passed before (RESUME=0 runs it again)'
		continue
	fi
	case $target in
	--background=*) start_background "${target#*=}" ;;
	*) step "$target" make --no-print-directory "$target" ;;
	esac
done
[ -z "$background" ] || step "$background" await_background

echo "== times"
row 'this run' "$SECONDS" "${tree:+at $(git describe --always --dirty)}"
printf '%s\n' "${times[@]}"
if [ -n "$failed" ]; then
	echo "FAILED:$failed"
	exit 1
fi
rm -f "$record"
echo "all passed"
