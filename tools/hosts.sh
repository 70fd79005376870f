#!/usr/bin/env bash
# usage: tools/hosts.sh COMMAND [ARGUMENT]...
#
# Debian hosts with systemd, sshd and the package, on a network of their own: a, b and c (10.70.0.1 to 3), the spare hosts d, x, y and z,
# which only `boot` starts, and the operator's machine, desk. The user ops has sudo and ssh everywhere. Needs root.
#
#   up FILE.deb            start desk, a, b and c, and leave them running
#   run HOST [COMMAND]     a shell, or a line for it, as ops on a host; the package is in the home directory
#   net PROGRAM...         run a program of this machine in the hosts' network
#   kill HOST              power it off: its connections go silent
#   boot HOST              power it on, also after its own `reboot`
#   replace HOST           put an empty host with the package in its place
#   down                   remove everything
#   with FILE.deb PROGRAM...   up, net PROGRAM, down
#   root                   only make the cached root file system; nothing else reaches the outside network
#
# KVORUM_HOSTS names the directory with the hosts' disks; each directory is an independent set of hosts.
#
# A host is an overlay over a debootstrap root, in its own namespaces, with read-only kernel settings and no devices of the
# machine. Apart from that directory, the machine sees only one cgroup, which `down` removes. This is no sandbox for hostile code.
set -eu -o pipefail
PATH=$PATH:/usr/sbin:/sbin
self=$(realpath "$0")
cache=${XDG_CACHE_HOME:-$HOME/.cache}/kvorum
base=$cache/hostroot
KVORUM_HOSTS=$(realpath -m "${KVORUM_HOSTS:-$cache/hosts}")
export KVORUM_HOSTS
state=$KVORUM_HOSTS
declare -A number=([a]=1 [b]=2 [c]=3 [d]=4 [x]=5 [y]=6 [z]=7 [desk]=10)

fail() { echo "hosts.sh: $*" >&2 && exit 1; }

# await WHAT COMMAND... repeats a command until it succeeds, for two minutes.
await() {
	local end=$((SECONDS + 120))
	until "${@:2}" >/dev/null 2>&1; do
		[ $SECONDS -lt $end ] || fail "gave up waiting for $1"
		sleep 0.2
	done
}

# names HOST prints /etc/hosts. As after Debian's installer, a host's own name is a loopback address.
names() {
	echo '127.0.0.1 localhost'
	for name in "${!number[@]}"; do
		if [ "$name" = "$1" ]; then echo "127.0.1.1 $name"; else echo "10.70.0.${number[$name]} $name"; fi
	done
}

root() {
	[ ! -d "$base" ] || return 0
	mkdir -p "$cache"
	rm -rf "$base.new"
	unshare --mount --pid --fork --mount-proc debootstrap --variant=minbase \
		--include=systemd,systemd-sysv,dbus,sudo,iproute2,procps,openssh-server,curl bookworm "$base.new"
	chroot "$base.new" sh -e <<-'END'
		useradd -m -s /bin/bash ops
		echo 'ops ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ops
		mkdir /home/ops/.ssh
		ssh-keygen -q -t ed25519 -N '' -f /home/ops/.ssh/id_ed25519
		cp /home/ops/.ssh/id_ed25519.pub /home/ops/.ssh/authorized_keys
		chown -R ops: /home/ops
		echo "* $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >/etc/ssh/ssh_known_hosts
		systemctl mask systemd-sysctl systemd-binfmt systemd-modules-load systemd-pstore systemd-random-seed \
			proc-sys-fs-binfmt_misc.automount dev-hugepages.mount sys-kernel-config.mount sys-kernel-debug.mount \
			sys-kernel-tracing.mount sys-fs-fuse-connections.mount console-getty getty.target timers.target e2scrub_reap
		: >/etc/machine-id
		: >/etc/resolv.conf
		apt-get clean
	END
	mv "$base.new" "$base"
}

cgroup() { echo "$(cat "$state/cgroup")/$1"; }
first() { head -1 "$(cgroup "$1")/cgroup.procs" | grep .; }

# spawn NAME COMMAND... starts a process in the background, in a new cgroup.
spawn() {
	mkdir "$(cgroup "$1")"
	setsid -f sh -c 'echo $$ >"$0/cgroup.procs" && exec "$@"' "$(cgroup "$1")" "${@:2}" </dev/null >"$state/$1.log" 2>&1
}

# reap NAME kills the processes of a cgroup, and removes it.
reap() {
	[ -d "$(cgroup "$1")" ] || return 0
	echo 1 >"$(cgroup "$1")/cgroup.kill"
	await "the end of $1" find "$(cgroup "$1")" -depth -type d -exec rmdir {} +
}

net() { nsenter -t "$(first net)" --net --mount --wd="$PWD" "$@"; }

# inside HOST COMMAND... runs a command as root. systemd is the process with the ID 1 in the host.
inside() {
	local pid
	for pid in $(cat "$(cgroup "$1")/init.scope/cgroup.procs" 2>/dev/null); do
		grep -qsP '^NSpid:.*\t1$' "/proc/$pid/status" || continue
		nsenter -t "$pid" --mount --uts --ipc --net --pid --cgroup setpriv --bounding-set $dropped \
			env -i PATH=/usr/sbin:/usr/bin TERM="${TERM:-dumb}" "${@:2}"
		return
	done
	echo "hosts.sh: $1 is off" >&2
	return 1
}
dropped=-sys_module,-sys_time,-sys_rawio,-sys_boot,-syslog,-audit_control,-audit_read,-mac_admin,-wake_alarm

# init HOST is the first process of a host's namespaces.
init() {
	[ $$ -eq 1 ] || fail "init is for boot"
	ip link add eth0 address "02:70:00:00:00:$(printf %02x "${number[$1]}")" type veth peer name "to-$1" netns "/proc/$2/ns/net"
	nsenter --net="/proc/$2/ns/net" ip link set dev "to-$1" master hub up
	ip address add "10.70.0.${number[$1]}/24" dev eth0
	ip link set eth0 up
	cd "$state/$1"
	mount -t overlay overlay -o "lowerdir=$base,upperdir=disk,workdir=work" root
	cd root
	echo "$1" >etc/hostname
	names "$1" >etc/hosts
	mount -t proc proc proc
	for path in proc/sys proc/sysrq-trigger; do
		if [ -e $path ]; then mount --bind -o ro $path $path; fi
	done
	mount -t sysfs -o ro sysfs sys
	# A bind mount, because a new mount of cgroup2 could change the options of the machine's.
	mount --bind "$(cgroup "$1")" sys/fs/cgroup
	mount -t tmpfs -o mode=755 tmpfs dev
	cp -a /dev/{null,zero,full,random,urandom,tty} dev
	mkdir dev/pts
	mount -t devpts -o newinstance,ptmxmode=666,gid=5 devpts dev/pts
	ln -s pts/ptmx dev/ptmx
	pivot_root . mnt
	hash -r
	umount -l /mnt
	mount --make-rshared /
	exec setpriv --bounding-set $dropped env -i container=kvorum /lib/systemd/systemd
}

power_off() {
	net ip link delete dev "to-$1" 2>/dev/null || true
	reap "$1"
}

boot() {
	# Not by entering the host: its shutdown stops all processes, and nsenter would stop with its child.
	if grep -qs 'populated 1' "$(cgroup "$1")/cgroup.events"; then fail "$1 is running"; fi
	power_off "$1"
	(umask 022 && mkdir -p "$state/$1"/{disk,work,root})
	spawn "$1" unshare --mount --uts --ipc --net --pid --cgroup --fork "$self" init "$1" "$(first net)"
	await "$1 to boot; see $state/$1.log" inside "$1" systemctl is-active ssh
	[ ! -e "$state/$1/installed" ] || return 0
	tar -C "$state/package" -c . | inside "$1" runuser -u ops -- tar -C /home/ops -x --no-overwrite-dir
	inside "$1" sh -c 'dpkg --force-unsafe-io -i /home/ops/*.deb' >>"$state/$1.log" 2>&1 || fail "$(cat "$state/$1.log")"
	touch "$state/$1/installed"
}

replace() {
	power_off "$1"
	rm -rf "${state:?}/$1"
	boot "$1"
}

up() {
	local mounted
	[ -f "$1" ] || fail "there is no package $1: make package"
	mounted=$(findmnt -n -f -t cgroup2 -o TARGET) || fail "systemd needs cgroup v2"
	root
	mkdir -p "$state/package"
	chmod 700 "$state"
	cp "$1" "$state/package"
	mktemp -d "$mounted$(sed -n 's/^0:://p' /proc/self/cgroup)/kvorum-hosts.XXXXXX" >"$state/cgroup"
	names '' >"$state/names"
	spawn net unshare --net --mount sh -ec 'mount --bind "$0/names" /etc/hosts
		ip link set lo up
		ip link add hub address 02:70:00:00:00:fe up type bridge
		ip address add 10.70.0.254/24 dev hub
		: >"$0/wired"
		exec sleep infinity' "$state"
	await "the network; see $state/net.log" test -e "$state/wired"
	for host in desk a b c; do boot $host; done
}

down() {
	[ -e "$state/cgroup" ] || return 0
	reap ''
	rm -rf "$state"
}

command=${1:-}
case $command:$# in
up:2 | with:[3-9] | with:??) [ ! -e "$state" ] || fail "$state exists: run tools/hosts.sh down, or set KVORUM_HOSTS" ;;&
run:[23] | kill:2 | boot:2 | replace:2) [ -n "${number[$2]:-}" ] || fail "there is no host $2" ;;&
run:* | kill:* | boot:* | replace:* | net:*) [ -e "$state/wired" ] || fail "no hosts are up in $state" ;;&
?*:*) [ "$(id -u)" -eq 0 ] || fail "needs root" ;;&
up:2 | boot:2 | replace:2 | down:1 | root:1 | init:3) "$@" ;;
net:*) exec nsenter -t "$(first net)" --net --mount --wd="$PWD" "${@:2}" ;;
kill:2) power_off "$2" ;;
run:[23]) inside "$2" runuser -l ops ${3:+-c "$3"} ;;
with:[3-9] | with:??)
	trap down EXIT
	up "$2"
	net "${@:3}"
	;;
*) sed -n '2,/^set/s/^# \{0,1\}//p' "$self" >&2 && exit 2 ;;
esac
