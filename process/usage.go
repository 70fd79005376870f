package process

import (
	"bytes"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"kvorum/base/clock"
)

// Usage is the processor time of the process and of its children, in seconds with six decimals.
type Usage struct{ System, User, ChildSystem, ChildUser string }

// ReadUsage returns the processor time used so far.
func ReadUsage() (f Usage) {
	f.System, f.User = usage(syscall.RUSAGE_SELF)
	f.ChildSystem, f.ChildUser = usage(syscall.RUSAGE_CHILDREN)
	return f
}

// ProcessorTimes returns the processor time that the process has used so far, in its own code and in the system's.
func ProcessorTimes() (user, system time.Duration) {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // after an error the times are 0
	return time.Duration(u.Utime.Nano()), time.Duration(u.Stime.Nano())
}

func usage(who int) (system, user string) {
	var u syscall.Rusage
	if err := syscall.Getrusage(who, &u); err != nil {
		return "0.000000", "0.000000"
	}
	return seconds(u.Stime), seconds(u.Utime)
}

func seconds(t syscall.Timeval) string {
	return strconv.FormatFloat(float64(t.Nano())/clock.NsPerSec, 'f', 6, 64)
}

// statm is the kernel's page about this process's memory. It stays open, as INFO and the memory limit
// read it often; each read from its beginning gives present values.
var statm = sync.OnceValue(openStatm)

// openStatm returns nil where the system has no such page.
func openStatm() *os.File {
	f, err := os.Open("/proc/self/statm")
	if err != nil {
		return nil
	}
	return f
}

// ResidentBytes returns the memory of the process that is in RAM, 0 where the
// system does not tell.
func ResidentBytes() int64 {
	all, _ := Resident()
	return all
}

// Resident returns ResidentBytes, and the anonymous part of them. The rest are pages of files, such as the program's code, which
// processes share and the system can take back.
func Resident() (all, anonymous int64) {
	var f *os.File
	if shared.Load() {
		f = openStatm()
		defer f.Close() // also for nil
	} else {
		f = statm()
	}
	if f == nil {
		return 0, 0
	}
	var b [48]byte            // the first three of seven numbers: one read fills it
	n, _ := f.ReadAt(b[:], 0) // io.EOF if the numbers are short
	var sizes [3]int64        // virtual, resident, and of files
	rest := b[:n]
	for i := range sizes {
		var word []byte
		word, rest, _ = bytes.Cut(rest, []byte{' '})
		pages, err := strconv.ParseInt(string(word), 10, 64)
		if err != nil {
			return 0, 0
		}
		sizes[i] = pages * int64(os.Getpagesize())
	}
	return sizes[1], sizes[1] - sizes[2]
}

// SystemMemory returns the size of the machine's RAM in bytes; 0 if the system does not tell.
var SystemMemory = sync.OnceValue(func() int64 {
	b, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return 0
	}
	line, _, _ := bytes.Cut(b, []byte{'\n'})
	words := strings.Fields(string(line))
	if len(words) < 2 || words[0] != "MemTotal:" {
		return 0
	}
	kb, err := strconv.ParseInt(words[1], 10, 64)
	if err != nil {
		return 0
	}
	return kb << 10
})

// SystemName returns name, release and machine type of the system, in the form of uname on Linux.
var SystemName = sync.OnceValue(func() string {
	read := func(file, otherwise string) string {
		b, err := os.ReadFile("/proc/sys/kernel/" + file)
		if err != nil {
			return otherwise
		}
		return strings.TrimSpace(string(b))
	}
	machine := runtime.GOARCH
	switch machine {
	case "amd64":
		machine = "x86_64"
	case "arm64":
		machine = "aarch64"
	}
	return strings.TrimSpace(read("ostype", runtime.GOOS) + " " + read("osrelease", "") + " " + machine)
})
