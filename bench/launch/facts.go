//go:build linux

package launch

import (
	"debug/buildinfo"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
)

// Facts returns lines of markdown that describe the machine on which figures are measured, and the programs:
// kvorum, the peers and redis-benchmark.
func Facts(ours, redisBench string, peers ...Program) []string {
	facts := []string{
		fmt.Sprintf("machine: %d CPUs, %s, %s memory", runtime.NumCPU(), fileField("/proc/cpuinfo", "model name"), fileField("/proc/meminfo", "MemTotal")),
		fmt.Sprintf("kernel: Linux %s, transparent huge pages %s", readLine("/proc/sys/kernel/osrelease"), chosenOption(readLine("/sys/kernel/mm/transparent_hugepage/enabled"))),
		fmt.Sprintf("ours: `%s`, built with %s", DisplayPath(ours), goVersion(ours)),
	}
	for _, p := range peers {
		facts = append(facts, fmt.Sprintf("%s: `%s`, %s", p.Label(), DisplayPath(p.Binary), versionLine(p.Binary)))
	}
	return append(facts, "generator: "+versionLine(redisBench)+", and this program ("+runtime.Version()+")")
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

func goVersion(binary string) string {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return "no Go toolchain"
	}
	return info.GoVersion
}

// versionLine returns the first line that a program prints for --version, without the build
// hashes at its end.
func versionLine(binary string) string {
	out, err := exec.Command(binary, "--version").Output()
	if err != nil {
		return "unknown version"
	}
	line, _, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	line, _, _ = strings.Cut(line, " sha=")
	return line
}
