//go:build linux

package launch

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strconv"
	"strings"
)

// Facts describes the machine, and the versions of kvorum and of other programs.
func Facts(ours string, others ...Program) string {
	kilobytes, _ := strconv.ParseFloat(strings.TrimSuffix(fileField("/proc/meminfo", "MemTotal"), " kB"), 64) // 0 if unknown
	text := "kvorum " + versionOf(ours, buildVersion)
	for _, p := range others {
		text += ", " + p.Name + " " + Version(p.Binary)
	}
	return fmt.Sprintf("%s; %d CPUs (%s), %.0f GiB, Linux %s, huge pages `%s`.", text, runtime.NumCPU(), fileField("/proc/cpuinfo", "model name"),
		kilobytes/(1<<20), versionNumber.FindString(readLine("/proc/sys/kernel/osrelease")), chosenOption(readLine("/sys/kernel/mm/transparent_hugepage/enabled")))
}

// fileField returns the value of the first "name : value" line of a file.
func fileField(path, name string) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return "unknown"
	}
	for line := range strings.Lines(string(b)) {
		if k, v, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(k) == name {
			return strings.TrimSpace(v)
		}
	}
	return "unknown"
}

func readLine(path string) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return "unknown"
	}
	line, _, _ := strings.Cut(string(b), "\n")
	return line
}

// chosenOption returns the word in brackets from a sysfs file such as "always [madvise] never".
func chosenOption(line string) string {
	if _, rest, ok := strings.Cut(line, "["); ok {
		word, _, _ := strings.Cut(rest, "]")
		return word
	}
	return line
}

var (
	versionNumber = regexp.MustCompile(`\d+(\.\d+)+`)
	buildVersion  = regexp.MustCompile(versionNumber.String() + `(\+[\w.+]+)?`)
)

// Version returns the first version number that a program prints for --version.
func Version(program string) string { return versionOf(program, versionNumber) }

func versionOf(program string, form *regexp.Regexp) string {
	out, _ := exec.Command(program, "--version").CombinedOutput() // empty if the program is missing
	return cmp.Or(form.FindString(string(out)), "of unknown version")
}
