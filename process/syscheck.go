package process

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"kvorum/base/logx"

	"kvorum/netloop"
)

// Files in which the kernel shows its settings.
const (
	fileClock      = "/sys/devices/system/clocksource/clocksource0/current_clocksource"
	fileClocks     = "/sys/devices/system/clocksource/clocksource0/available_clocksource"
	fileOvercommit = "/proc/sys/vm/overcommit_memory"
	fileTHP        = "/sys/kernel/mm/transparent_hugepage/enabled"
	fileBacklogMax = "/proc/sys/net/core/somaxconn"
)

// verdict is the result of a check of the system.
type verdict int

const (
	skipped verdict = iota // the check is not possible on this system
	passed
	failed
)

// check is one check of the system. problem says what is wrong and how to correct it.
type check struct {
	name string
	run  func() (v verdict, problem string)
}

// checks returns the checks of --check-system.
//
// COMPAT: system-checks: Redis needs vm.overcommit_memory 1 and suffers from huge pages because
// it forks. This server does not fork. It suffers if the kernel refuses to reserve address space
// (vm.overcommit_memory 2), and if the Go heap gets huge pages.
func checks() []check {
	return []check{
		{"slow-clocksource", checkClock},
		{"xen-clocksource", checkXenClock},
		{"overcommit", checkOvercommit},
		{"THP", checkTHP},
	}
}

// CheckSystem runs --check-system and returns the exit status.
func CheckSystem(w io.Writer) int {
	status := 0
	for _, c := range checks() {
		v, problem := c.run()
		switch v {
		case skipped:
			fmt.Fprintf(w, "[%s]...skipped\n", c.name)
		case passed:
			fmt.Fprintf(w, "[%s]...OK\n", c.name)
		default:
			fmt.Fprintf(w, "[%s]...WARNING:\n%s\n", c.name, problem)
			status = 1
		}
	}
	return status
}

func readSetting(path string) (string, bool) {
	b, err := os.ReadFile(path)
	return strings.TrimSpace(string(b)), err == nil
}

// checkClock reads the time again and again for a while. A good clock is read without system
// calls, so the process should have spent hardly any time in the kernel. A busy or virtual
// machine sometimes adds the time of other work to a process, so one good attempt out of several
// is enough.
func checkClock() (verdict, string) {
	const attempts = 5
	for range attempts {
		if v := tryClock(); v != failed {
			return v, ""
		}
	}
	now, _ := readSetting(fileClock)
	all, _ := readSetting(fileClocks)
	return failed, slowClock(now, all)
}

// slowClock returns the advice for a slow clock: now is the clocksource in use, all lists the
// available ones.
func slowClock(now, all string) string {
	text := fmt.Sprintf("Reading the time takes a system call with the clocksource '%s', which slows every request down. ", now)
	if now == "tsc" {
		return text + "A kernel or a sandbox that does not let programs read this one themselves may be the reason."
	}
	return text + fmt.Sprintf("The system has: %s. To use another one: echo tsc > %s (as root), and clocksource=tsc on the kernel's command line to keep it.",
		all, fileClock)
}

// tryClock is one attempt of checkClock.
func tryClock() verdict {
	const duration = 50 * time.Millisecond // five ticks of the kernel's accounting
	var before, after syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &before) != nil {
		return skipped
	}
	for start := time.Now(); time.Since(start) < duration; {
		continue
	}
	if syscall.Getrusage(syscall.RUSAGE_SELF, &after) != nil {
		return skipped
	}
	system := after.Stime.Nano() - before.Stime.Nano()
	user := after.Utime.Nano() - before.Utime.Nano()
	const systemShareMax = 10 // the kernel's share of the time must not be more than one in systemShareMax
	if system*systemShareMax <= system+user {
		return passed
	}
	return failed
}

func checkXenClock() (verdict, string) {
	now, ok := readSetting(fileClock)
	switch {
	case !ok:
		return skipped, ""
	case now != "xen":
		return passed, ""
	}
	return failed, "Your system is configured to use the 'xen' clocksource which might lead to degraded performance. " +
		"Check the result of the [slow-clocksource] system check: run 'kvorum server --check-system'."
}

func checkOvercommit() (verdict, string) {
	mode, ok := readSetting(fileOvercommit)
	switch {
	case !ok:
		return skipped, ""
	case mode != "2":
		return passed, ""
	}
	return failed, "vm.overcommit_memory is 2: the kernel counts address space that is reserved and not used, " +
		"and may refuse memory while there is some. To fix this issue add 'vm.overcommit_memory = 1' to /etc/sysctl.conf " +
		"and then reboot or run the command 'sysctl vm.overcommit_memory=1' for this to take effect."
}

func checkTHP() (verdict, string) {
	mode, ok := readSetting(fileTHP)
	switch {
	case !ok:
		return skipped, ""
	case !strings.Contains(mode, "[always]"):
		return passed, ""
	}
	return failed, "You have Transparent Huge Pages (THP) support enabled in your kernel for every program. " +
		"The server refuses them for itself unless it is told otherwise (disable-thp no); other programs may suffer. " +
		"To change it run the command 'echo madvise > " + fileTHP + "' as root, and add it to your /etc/rc.local."
}

// WarnOfSystem logs settings of the system that are bad for a server.
func WarnOfSystem(log *logx.Logger) {
	for _, run := range []func() (verdict, string){checkOvercommit, checkXenClock} {
		if v, problem := run(); v == failed {
			log.Warningf("WARNING %s", problem)
		}
	}
}

// refuseHugePages turns off transparent huge pages for this process if disable-thp is set and the
// kernel would use them for every program.
func (p *Process) refuseHugePages() {
	if !p.Config.Bool("disable-thp") {
		return
	}
	if v, problem := checkTHP(); v == failed {
		if err := netloop.DisableTHP(); err != nil {
			p.Log.Warningf("WARNING %s (%s)", problem, logx.Reason(err))
		}
	}
}

// WarnOfLimits logs settings that the system does not allow to take effect.
func (p *Process) WarnOfLimits() {
	backlog := p.Config.Int("tcp-backlog")
	if text, ok := readSetting(fileBacklogMax); ok {
		if limit, err := strconv.ParseInt(text, 10, 64); err == nil && limit > 0 && limit < backlog {
			p.Log.Warningf("WARNING: The TCP backlog setting of %d cannot be enforced because %s is set to the lower value of %d.",
				backlog, fileBacklogMax, limit)
		}
	}
}

// warnOfMemory logs a maxmemory that is so small that it is probably a mistake.
func (p *Process) warnOfMemory() {
	const sane = 1 << 20
	if limit := p.Config.Memory("maxmemory"); limit > 0 && limit < sane {
		p.Log.Warningf("WARNING: You specified a maxmemory value that is less than 1MB (current value is %d bytes). Are you sure this is what you really want?", limit)
	}
}
