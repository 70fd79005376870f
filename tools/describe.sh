#!/usr/bin/env bash
# usage: tools/describe.sh DIR
#
# Writes manual pages and the completion of shells into DIR, a folder such as /usr/share. bin/kvorum
# makes them, or the program that BINARY names.
set -e -u -o pipefail
umask 022
cd "$(dirname "$0")/.."
binary=${BINARY:-bin/kvorum}
install -d "$1/man/man1" "$1/bash-completion/completions" "$1/zsh/site-functions" "$1/fish/vendor_completions.d"
"$binary" manual kvorum >"$1/man/man1/kvorum.1"
for program in server sentinel up init apply host status verify dashboard proxy cli benchmark cluster backup shared health; do
	"$binary" manual $program >"$1/man/man1/kvorum-$program.1"
done
"$binary" completion bash >"$1/bash-completion/completions/kvorum"
"$binary" completion zsh >"$1/zsh/site-functions/_kvorum"
"$binary" completion fish >"$1/fish/vendor_completions.d/kvorum.fish"
