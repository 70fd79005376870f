#!/usr/bin/env bash
# Prints the licenses of all code that is in the binary, in the form that Debian reads.
set -eu -o pipefail
cd "$(dirname "$0")/.."

apache='/^ *Apache License$/,/^ *END OF TERMS/c\Apache License 2.0: /usr/share/common-licenses/Apache-2.0'
field() { sed -e "$apache" -e 's/[[:space:]]*$//' "$1" | sed -e 's/^$/./' -e 's/^/ /'; }
echo "Format: https://www.debian.org/doc/packaging-manuals/copyright-format/1.0/"
echo "Upstream-Name: kvorum"
printf '\nFiles: *\nCopyright: %s\nLicense: BSD-3-Clause\n' "$(sed -n 's/^Copyright (c) //p' LICENSE)"
field LICENSE
{
	echo "the Go standard library=$(go env GOROOT)"
	go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}}={{.Dir}}{{end}}{{end}}' ./cmd/kvorum | sort -u
	echo "uPlot=programs/dashboard/web/uplot"
} | while IFS='=' read -r module dir; do
	printf '\nFiles: usr/bin/kvorum\nComment: contains %s\n' "$module"
	file=$(find "$dir/" -maxdepth 1 \( -iname 'licen[sc]e*' -o -name COPYING \) | sort | head -1)
	printf 'Copyright: %s\nLicense: of-%s\n' "$(sed -n -e '/\[yyyy\]/s/.*/the authors of the module/p' -e 's/^ *Copyright *//p' "$file" | head -1)" "$(tr ' /' -- <<<"$module")"
	field "$file"
done
