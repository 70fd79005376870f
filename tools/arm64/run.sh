#!/usr/bin/env bash
# usage: tools/arm64/run.sh CACHE [PAGE_SIZE...]
#
# For `make arm64-test`. Boots Debian's arm64 kernels in QEMU, without a network or a disk, and runs the plan below there with
# bin/linux-arm64/kvorum. That binary loads the RDB and AOF files that bin/kvorum has just written, and the other way round.
set -eu -o pipefail
cd "$(dirname "$0")/../.."
GO=${GO:-go}
cache=$1
shift
[ $# -gt 0 ] || set -- 4096 16384
tools/arm64/fetch.sh "$cache"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root
mkdir -p "$root"/{bin,src,tests}

# A package and the flags of its tests on each line.
loads='^(TestStoredDataLoadWhole|TestLogGoesOnWithItsHistory)$'
cat >"$root/plan" <<END
data/mem -test.skip ^TestOtherKernels$
netloop/region
resp
data/ds/bitmap
data/ds/hll
base/checksum
base/slot
base/clock
base/libm
data/ds/geohash
netloop/uring
persist/datadir
command/all -test.run ^TestScript
programs/up -test.run ^TestDatasetSurvivesExpiryFailoverAndRestart$ -program /kvorum
test/upgrade -test.run $loads
test/upgrade -test.run ^TestWrite$ -write /results/testdata/guest
END

echo 'Compiling the tests.'
mapfile -t packages < <(awk '{ print "./" $1 }' "$root/plan" | sort -u)
GOOS=linux GOARCH=arm64 $GO test -vet=off -c -ldflags '-s -w' -o "$root/tests/" "${packages[@]}" ./test/pgo >/dev/null
$GO test -vet=off -c -o "$work/" ./test/upgrade ./test/pgo >/dev/null

export KVORUM_SERVER=$PWD/bin/kvorum
cp -r --parents command "${packages[@]}" "$root/src" # for their testdata
"$work/upgrade.test" -test.run '^TestWrite$' -write "$root/src/test/upgrade/testdata/host"
install bin/linux-arm64/kvorum "$root/kvorum"
install "$cache/busybox" "$root/bin/busybox"
install tools/arm64/init.sh "$root/init"
(cd "$root" && find . | cpio -o -H newc -R 0:0 --quiet) >"$work/initrd"

# try PAGE_SIZE runs the plan on one kernel, and loads the files from there. With KPTI, QEMU would flush its TLB at each system call.
try() {
	local results=$work/$1
	mkdir "$results" &&
		timeout --foreground 3600 qemu-system-aarch64 -machine virt -cpu neoverse-n1 -smp 2 -m 4G -nodefaults -nic none -display none -no-reboot \
			-serial stdio -chardev "file,id=results,path=$results.base64" -device pci-serial,chardev=results \
			-kernel "$cache/vmlinuz-$1" -initrd "$work/initrd" -append "console=ttyAMA0 quiet kpti=off panic=-1 page=$1" </dev/null &&
		base64 -di "$results.base64" | tar -xzm -C "$results" &&
		echo "Loading the files of arm64 on $(uname -m)." &&
		(cd "$results" && "$work/upgrade.test" -test.run "$loads") &&
		[ ! -e "$results/failed" ]
}

failed=()
for page in "$@"; do
	try "$page" || failed+=("$page")
done
if [ "${#failed[@]}" -ne 0 ]; then
	echo "arm64 FAILED with the page sizes ${failed[*]}"
	exit 1
fi
echo "arm64 passed with the page sizes $*"
