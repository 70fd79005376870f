#!/usr/bin/env bash
# Checks quorum.pml with Spin, and prints one table. `make model` runs it.
#
#   check.sh            all rows
#   check.sh ROW...     these rows, each with the steps of its counterexample, if it has one
#
# Each row expects a result, and any other one fails the run, as does a search that memory, depth or time has cut short:
#   holds        an exhaustive search finds no violation
#   a property   it is violated, because the row switches off a rule or an assumption
#   reached      a goal is reachable, so the model does something
#
# Larger bounds can be tried by changing a row. One more write or restart multiplies the states by 5 to 30.
set -u -o pipefail
model=$(cd "$(dirname "$0")" && pwd)/quorum.pml
cc=${CC:-gcc}
memory_mb=6000
replays=$#

# The groups: the list of members, the list after the change, and the witnesses among them.
declare -A groups=(
	[three]='ABC ABC -' [replace]='ABC ABD -' [grow]='ABC ABCD -' [shrink]='ABC AB -'
	[witness]='ABC ABC C' [witness-joins]='AB ABC C' [witness-leaves]='ABC AB C' [witness-moves]='ABC ABD CD' [spare]='ABC ACD C'
)

# A row that expects a violation is named after its switch, and one that expects to reach a goal after that.
rows='
row                 group          epochs writes restarts losses marks expected
three               three          3 3 2 1 0 holds
three-elections     three          4 2 2 0 0 holds
four-elections      three          5 2 0 0 0 holds
replace             replace        3 1 1 0 0 holds
replace-lost-disk   replace        3 2 0 1 0 holds
grow                grow           3 1 1 0 0 holds
shrink              shrink         3 2 2 0 0 holds
witness             witness        3 2 2 0 2 holds
witness-elections   witness        4 2 0 0 2 holds
witness-joins       witness-joins  3 2 1 1 1 holds
witness-leaves      witness-leaves 3 2 1 1 1 holds
witness-moves       witness-moves  3 1 1 0 1 holds
spare               spare          3 1 0 0 1 holds
spare-restarts      spare          2 2 1 0 1 holds

countReplicas       three          2 1 0 0 0 noWriteLost
keepPromise         three          3 1 0 0 0 noWriteLost
compareEpochs       three          3 2 0 0 0 noWriteLost
awaitStart          three          3 1 0 0 0 noWriteLost
keepBothLists       replace        2 1 0 0 0 noWriteLost
awaitSettled        replace        2 1 0 0 0 noWriteLost
doubtRestart        three          2 1 1 0 0 noWriteLost
renewID             three          3 1 0 1 0 oneMasterPerEpoch
requireIntact       witness        2 1 1 0 1 noWriteLost
awaitFsync          witness        2 1 1 0 1 noWriteLost
awaitWitness        witness        2 1 0 0 1 noWriteLost
witnessPromise      witness        3 1 0 0 1 noWriteLost
heedMark            witness        2 1 0 0 1 noWriteLost
inheritMark         witness        3 1 0 0 1 noWriteLost
awaitRejoin         witness        2 1 0 0 1 noWriteLost
fsyncFirst          witness        2 1 1 0 1 noWriteLost
fsyncAlone          witness        2 1 1 0 1 noWriteLost
doubtMarked         witness        2 1 1 0 1 noWriteLost
fsyncChange         spare          2 1 1 0 1 noWriteLost
excuseDoubtful      three          2 1 1 0 0 noWriteLost

commitAfterFailover three          3 2 0 0 0 reached
commitAfterChange   replace        2 1 0 0 0 reached
commitAfterLoss     three          3 2 1 0 0 reached
commitAlone         witness        3 1 0 0 1 reached
commitAfterRejoin   witness        2 2 0 0 1 reached
'

for program in spin "$cc"; do
	command -v "$program" >/dev/null || { echo "The model needs $program. On Debian: sudo apt-get install spin gcc libc6-dev" >&2 && exit 2; }
done
for name in "$@"; do
	grep -q "^$name " <<<"$rows" || { echo "There is no row called $name." >&2 && exit 2; }
done
work=$(mktemp -d) || exit 2
trap 'rm -rf "$work"' EXIT
cd "$work" && cp "$model" . || exit 2

# mask turns servers such as ABD into their bit mask.
mask() {
	local A=1 B=2 C=4 D=8
	echo $((0 $(sed 's/-//; s/./+&/g' <<<"$1")))
}

# verify builds and runs the verifier for the options in defines, and leaves its report in the file out. It stores whole states: there is
# no bitstate hashing and no hash compaction.
verify() {
	local build=(-O0) search=(-w22)
	if [ "$expected" = holds ]; then
		build=(-O2) search=(-w25)
	elif [ "$replays" -gt 0 ]; then # go on until the counterexample is a shortest one
		build=(-O2 -DREACH) search=(-w22 -i)
	fi
	rm -f quorum.pml.trail
	# All steps touch shared variables, so partial order reduction would only cost time. -E: a state without any step is no error.
	spin "${defines[@]}" -a quorum.pml >out 2>&1 &&
		"$cc" -w "${build[@]}" -DSAFETY -DNOREDUCE -DMEMLIM="$memory_mb" -o pan pan.c >out 2>&1 &&
		timeout 900 ./pan -E -n -m100000 "${search[@]}" >out 2>&1
}

# result says what the report in out amounts to.
result() {
	local violated
	violated=$(sed -n 's/^pan:.* assertion violated \(.*\) (at depth.*/\1/p' out | tail -n 1)
	if [ "$violated" = goalNotReached ]; then
		echo reached
	elif [ -n "$violated" ]; then
		echo "$violated"
	elif grep -q 'errors: 0$' out && ! grep -qi 'too small\|not completed\|MEMLIM\|out of memory' out; then
		echo holds
	else
		echo incomplete
	fi
}

line() { printf '%-20s %-15s %6s %6s %8s %6s %5s %10s %7s  %s\n' "$@"; }

status=0
while read -r row group epochs writes restarts losses marks expected; do
	if [ "$row" = row ]; then
		line row group epochs writes restarts losses marks states seconds result
		continue
	fi
	[ -n "$row" ] && [[ $# -eq 0 || " $* " == *" $row "* ]] || continue

	omit=0 checks=3 goal=false
	case $expected in
	noWriteLost) omit=$row checks=1 ;;
	oneMasterPerEpoch) omit=$row checks=2 ;;
	reached) goal=$row ;;
	esac
	read -r old new witnesses <<<"${groups[$group]}"
	changes=1 servers=3
	[ "$old" != "$new" ] || changes=0
	[[ $new != *D ]] || servers=4
	defines=(-DEPOCHS="$epochs" -DWRITES="$writes" -DRESTARTS="$restarts" -DLOSSES="$losses" -DMARKS="$marks"
		-DOLD="$(mask "$old")" -DNEW="$(mask "$new")" -DCHANGES="$changes" -DSERVERS="$servers" -DWITNESSES="$(mask "$witnesses")"
		-DOMIT="$omit" -DCHECKS="$checks" -DGOAL="$goal")

	began=$SECONDS found=incomplete
	verify </dev/null && found=$(result)
	case $found in
	holds | reached | incomplete) text=$found ;;
	*) text="violates $found" ;;
	esac
	[ "$found" = "$expected" ] || { text="FAILED: $text, expected: $expected" && status=1; }
	states=$(awk '/states, stored/ { printf "%d", $1 }' out)
	line "$row" "$group" "$epochs" "$writes" "$restarts" "$losses" "$marks" "${states:--}" $((SECONDS - began)) "$text"

	[ "$found" != incomplete ] || tail -n 30 out
	if [ $# -gt 0 ] && [ -e quorum.pml.trail ]; then
		spin "${defines[@]}" -t -T quorum.pml </dev/null | sed -n 's/^\([A-D] \|lastElection\)/    &/p'
	fi
done <<<"$rows"

if [ $# -eq 0 ]; then
	echo "$SECONDS seconds. To replay the counterexample of a row: make model ROWS=keepPromise"
else
	echo 'A step shows its server afterwards. "data 2/5" have reached epoch 2, and have the writes of the bit mask 5.'
	echo 'In lastElection, voters is a bit mask with A = 1, result 1 is doubtful, and result 2 is certain.'
fi
exit $status
