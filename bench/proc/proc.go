//go:build linux

package proc

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unsafe"
)

// Metrics from /proc: CPU time and memory of a server, and CPU time of all other processes.

const (
	ticksPerSec = 100 // USER_HZ, the unit of /proc/PID/stat and /proc/stat; 100 on every Linux of today
	nsPerTick   = 1e9 / ticksPerSec
)

// CPU returns the user and system time of all threads of a process. Unlike that in /proc/PID/stat, it is exact enough for a short burst.
func CPU(pid int) (time.Duration, error) {
	var t syscall.Timespec
	clockID := ^pid<<3 | 2 // as clock_getcpuclockid(3) returns it
	if _, _, errno := syscall.Syscall(syscall.SYS_CLOCK_GETTIME, uintptr(clockID), uintptr(unsafe.Pointer(&t)), 0); errno != 0 {
		return 0, fmt.Errorf("proc: CPU time of %d: %w", pid, errno)
	}
	return time.Duration(t.Nano()), nil
}

// Peak returns the largest resident memory that a process has had, in bytes.
func Peak(pid int) (int64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kilobytes int64
	_, err = fmt.Sscan(rest, &kilobytes)
	return kilobytes << 10, err
}

// parseProcessCPU returns the CPU time of a process, and of its children that have ended, in
// nanoseconds. stat is the line of /proc/PID/stat.
func parseProcessCPU(stat []byte) (ownNs, reapedNs int64, err error) {
	// The name in parentheses may hold anything: fields start after the last ')'.
	i := bytes.LastIndexByte(stat, ')')
	fields := strings.Fields(string(stat[i+1:]))
	const utime = 14 - 3 // numbered from 1 in proc(5), the state is field 3; then stime, cutime, cstime
	if i < 0 || len(fields) < utime+4 {
		return 0, 0, errors.New("proc: short stat line")
	}
	var v [4]int64
	for k := range v {
		if v[k], err = strconv.ParseInt(fields[utime+k], 10, 64); err != nil {
			return 0, 0, fmt.Errorf("proc: stat: %w", err)
		}
	}
	return (v[0] + v[1]) * nsPerTick, (v[2] + v[3]) * nsPerTick, nil
}

// Resident returns the exact resident memory of a process. The kernel walks through its page
// tables for this, so it must not be used while latency is measured.
func Resident(pid int) (int64, error) {
	size, err := rollup(pid, "Rss:")
	if err != nil {
		return ResidentFast(pid)
	}
	return size, nil
}

// Anonymous returns the part of Resident that no file backs, at the same cost.
func Anonymous(pid int) (int64, error) { return rollup(pid, "Anonymous:") }

func rollup(pid int, label string) (int64, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", pid))
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); len(f) >= 2 && f[0] == label {
			kb, err := strconv.ParseInt(f[1], 10, 64)
			return kb << 10, err
		}
	}
	return 0, fmt.Errorf("proc: no %s in smaps_rollup of %d", label, pid)
}

// ResidentFast returns the resident memory from the kernel's counters. It is wrong by a few pages
// and costs the process nothing.
func ResidentFast(pid int) (int64, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if err != nil {
		return 0, err
	}
	f := strings.Fields(string(b))
	if len(f) < 2 {
		return 0, errors.New("proc: short statm line")
	}
	pages, err := strconv.ParseInt(f[1], 10, 64)
	return pages * int64(os.Getpagesize()), err
}

// ForeignMeter measures the CPU time of processes that are neither this program nor its children.
//
// It measures in two ways and uses the larger result. The first one is the busy time of the
// machine without the time of this program and its children. It includes everything, but it is
// sampled at clock ticks, and with many short wake-ups it is tens of percent too low. The second
// one is the growth of the times of all other processes. It is exact, but misses processes that
// are hidden from /proc, time that the host takes from a virtual machine, and children that
// nobody has waited for.
//
// All children must be started after BeginForeign, and must have ended before Share.
type ForeignMeter struct {
	start    time.Time
	busyNs   int64
	ownNs    int64
	othersNs int64
	irq      bool
}

// BeginForeign begins a measurement.
func BeginForeign() (*ForeignMeter, error) {
	m := &ForeignMeter{start: time.Now(), irq: !irqTimeAccounted()}
	var err error
	if m.othersNs, err = othersCPU(); err != nil {
		return nil, err
	}
	m.busyNs, m.ownNs, err = m.read()
	return m, err
}

// Share returns the CPU time of other processes since BeginForeign, in percent of one processor core. It
// may be a little below zero, because the two clocks differ.
func (m *ForeignMeter) Share() (float64, error) {
	busy, own, err := m.read()
	if err != nil {
		return 0, err
	}
	others, err := othersCPU()
	ns := max((busy-m.busyNs)-(own-m.ownNs), others-m.othersNs)
	return 100 * float64(ns) / float64(time.Since(m.start)), err
}

// othersCPU returns the CPU time of all processes except this one, with their ended children.
// When a process ends, its time is added to its parent, so the sum never falls.
func othersCPU() (int64, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return 0, err
	}
	var sum int64
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil || pid == os.Getpid() {
			continue
		}
		b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			continue // the process has ended meanwhile
		}
		own, reaped, err := parseProcessCPU(b)
		if err != nil {
			return 0, err
		}
		sum += own + reaped
	}
	return sum, nil
}

func (m *ForeignMeter) read() (busyNs, ownNs int64, err error) {
	b, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0, 0, err
	}
	if busyNs, err = parseBusy(b, m.irq); err != nil {
		return 0, 0, err
	}
	for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var u syscall.Rusage
		if err = syscall.Getrusage(who, &u); err != nil {
			return 0, 0, err
		}
		ownNs += u.Utime.Nano() + u.Stime.Nano()
	}
	return busyNs, ownNs, nil
}

// parseBusy returns the sum of the busy columns in the first line of /proc/stat. Steal counts as
// busy: the host of a virtual machine disturbs as much as another process.
func parseBusy(stat []byte, withIRQ bool) (int64, error) {
	line, _, _ := strings.Cut(string(stat), "\n")
	f := strings.Fields(line)
	if len(f) < 9 || f[0] != "cpu" {
		return 0, errors.New("proc: unexpected first line of /proc/stat")
	}
	const user, nice, system, irq, softirq, steal = 1, 2, 3, 6, 7, 8
	columns := []int{user, nice, system, steal}
	if withIRQ {
		columns = append(columns, irq, softirq)
	}
	var sum int64
	for _, c := range columns {
		v, err := strconv.ParseInt(f[c], 10, 64)
		if err != nil {
			return 0, fmt.Errorf("proc: /proc/stat: %w", err)
		}
		sum += v
	}
	return sum * nsPerTick, nil
}

// irqTimeAccounted reports whether the kernel counts the time of interrupts separately from the
// processes that were interrupted. If it does not, the network traffic over loopback is part of
// the CPU time of our processes, so it must be part of the machine's total too.
func irqTimeAccounted() bool {
	f, err := os.Open("/proc/config.gz")
	if err != nil {
		return true // distribution kernels that do not show their configuration set the option
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		return true
	}
	sc := bufio.NewScanner(z)
	for sc.Scan() {
		if sc.Text() == "CONFIG_IRQ_TIME_ACCOUNTING=y" {
			return true
		}
	}
	return false
}
