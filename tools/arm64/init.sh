#!/bin/busybox sh
# The first process of the emulated machine: see run.sh. The kernel's command line sets `page`, the expected page size in bytes.
/bin/busybox --install -s /bin
export PATH=/bin HOME=/tmp KVORUM_SERVER=/kvorum
mkdir -p /proc /sys /dev /tmp
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
ip link set lo up

mkdir /results
fail() { echo "FAIL $*" | tee -a /results/failed; }

actual=$(awk '/^KernelPageSize/ { print $2 * 1024; exit }' /proc/self/smaps)
echo "Linux $(uname -rm), pages of $actual bytes"
[ "$actual" = "$page" ] || fail "the page size is not $page"

while read -r package flags; do
	began=$(date +%s)
	# shellcheck disable=SC2086 # a list of words
	if (cd "/src/$package" && "/tests/${package##*/}.test" -test.v -test.timeout 30m $flags) </dev/null >/tmp/log 2>&1 &&
		passed=$(grep -c '^--- PASS' /tmp/log); then
		echo "ok   $package: $passed tests, $(($(date +%s) - began)) s"
	else
		grep -v -e '^=== ' -e '--- PASS' /tmp/log
		fail "$package $flags"
	fi
done </plan

# The second serial port is a file of the host. The last close of a terminal waits until its output is sent.
tar -cz -C /results . | base64 >/dev/ttyS0
poweroff -f
