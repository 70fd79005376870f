# The reader is in a checkout, and keeps one home directory throughout. The real Makefile runs, with the binary under test in place of a
# build, and without the targets that would build or test everything again.
checkout() {
	mkdir -p "$1/bin"
	cp /usr/bin/kvorum "$1/bin"
	cp -r /box/source/tools /box/source/kvorum.conf "$1"
	for path in /box/source/*; do
		[ -e "$1/${path##*/}" ] || ln -s "$path" "$1"
	done
}
printf '#!/bin/sh\nexec /usr/bin/make -o build -o built -o test -o package RUNFLAGS=--detach "$@"\n' >/box/terminal/make
chmod 755 /box/terminal/make
systemctl stop kvorum
checkout source
cd source

## Production on three hosts
#skip the block needs three hosts: see TestCopiesOfBlocks

## Backup to a point in time
# The backup has a terminal of its own, and the reader waits for its first recovery point.
run_backup() {
	bin/kvorum backup run "$@" --upload-every 1s >/run/journal-backup 2>&1 &
	backup=$!
	shows 'Z  *to ' bin/kvorum backup list "$1"
}
#replace bin/kvorum backup run => run_backup

## Install
[ "$(tail -n 1 /run/output)" = hi ]
kill $backup
wait $backup

## Choose a deployment
cmp bin/kvorum /usr/local/bin/kvorum
cmp bin/kvorum ~/.local/bin/kvorum
kvorum up down >/run/output # Ctrl-C in the terminal of make run
#replace sleep 7 => shows '^638[01]' kvorum cli -p 26379 SENTINEL GET-MASTER-ADDR-BY-NAME mymaster

## Configure
# The table's commands with --sync work although the blocks have left deployments of the same kinds.
grep -o 'kvorum up [a-z]* --sync[^`]*' README.md | while read -r command; do
	$command >/run/output 2>&1 </dev/null
	kvorum up down --dir "${command##* }" >/run/output 2>&1
done
