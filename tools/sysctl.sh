#!/bin/bash
# The command sysctl of the image with bash, as far as the containers of charts use it. Debian's would bring libsystemd along.
set -u
usage() { echo "usage: sysctl [-w] [-q] NAME[=VALUE]..." >&2 && exit 2; }
[ $# -gt 0 ] || usage
quiet=
for word; do
	name=${word%%=*}
	file=/proc/sys/${name//.//}
	case $word in
	-w) continue ;;
	-q) quiet=1 && continue ;;
	-*) usage ;;
	*=*) echo "${word#*=}" >"$file" || exit 1 ;;
	esac
	value=$(cat "$file") || exit 1
	[ -n "$quiet" ] || echo "$name = $value"
done
