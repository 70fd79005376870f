# For the pages whose reader is in a checkout. The real Makefile runs, with the binary under test in place of a build, and without the
# targets that would build or test everything again.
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
