package tools

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvorum/test/peer"
)

func kvorum(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command(peer.Binary(t), args...).CombinedOutput()
	if err != nil {
		t.Fatalf("kvorum %q: %v\n%s", args, err, out)
	}
	return string(out)
}

// A help text that scrolls away helps nobody.
func TestHelpFitsOnAScreen(t *testing.T) {
	for _, program := range []string{"cli", "benchmark", "cluster"} {
		help := kvorum(t, program, "--help")
		if lines := strings.Count(help, "\n"); lines > 40 || !strings.Contains(help, "examples:") {
			t.Errorf("%d lines:\n%s", lines, help)
		}
		for line := range strings.Lines(help + kvorum(t, "help", program)) {
			if len(line) > 80 {
				t.Errorf("%d columns: %s", len(line), line)
			}
		}
	}
}

// kvorum help explains each program that it lists, on standard output, so that the text can be paged.
func TestEveryProgramIsExplained(t *testing.T) {
	_, list, _ := strings.Cut(kvorum(t, "help"), "programs:\n")
	list, _, _ = strings.Cut(list, "\n\n")
	for line := range strings.Lines(list) {
		name := strings.Fields(line)[0]
		out, err := exec.Command(peer.Binary(t), "help", name).Output()
		if err != nil || !strings.Contains(strings.ToLower(string(out)), "usage: kvorum "+name) {
			t.Errorf("kvorum help %s: %v\n%s", name, err, out)
		}
		out, err = exec.Command(peer.Binary(t), name, "--help").CombinedOutput()
		failed := err != nil && name != "server" // the server exits with 1, as Redis does
		if failed || !strings.Contains(strings.ToLower(string(out)), "usage: kvorum "+name) {
			t.Errorf("kvorum %s --help: %v\n%s", name, err, out)
		}
	}
}

// kvorum version names the product. The server keeps the line of Redis, which scripts parse.
func TestVersionNamesKvorumFirst(t *testing.T) {
	for words, want := range map[string]string{"version": "kvorum ", "--version": "kvorum ", "server --version": "Redis server v="} {
		if have := kvorum(t, strings.Fields(words)...); !strings.HasPrefix(have, want) {
			t.Errorf("kvorum %s: %q does not begin with %q", words, have, want)
		}
	}
}

func TestHelpOfImportNamesTheSource(t *testing.T) {
	if help := kvorum(t, "help", "cluster"); !strings.Contains(help, "--from HOST:PORT") {
		t.Error(help)
	}
}

// Shells that are installed complete programs, options and commands.
func TestShellsComplete(t *testing.T) {
	script := kvorum(t, "completion", "bash")
	for _, c := range []struct{ words, want string }{
		{"kvorum be", "benchmark"},
		{"kvorum cli --big", "--bigkeys"},
		{"redis-cli --bigk", "--bigkeys"},
		{"kvorum cli HGETA", "HGETALL"},
		{"kvorum benchmark --thr", "--threads"},
		{"kvorum cluster rebal", "rebalance"},
		{"kvorum cluster import h:1 --from-sentinels", "--from-sentinels"},
	} {
		fields := strings.Fields(c.words)
		test := script + "\ncompopt() { :; }\nCOMP_WORDS=(" + c.words + "); COMP_CWORD=" + string(rune('0'+len(fields)-1)) + "; _kvorum; echo \"${COMPREPLY[@]}\""
		out, err := exec.Command("bash", "-c", test).CombinedOutput()
		if err != nil || strings.TrimSpace(string(out)) != c.want {
			t.Errorf("%s: %q, %v, want %s", c.words, out, err, c.want)
		}
	}
	for _, shell := range []string{"zsh", "fish"} {
		text := kvorum(t, "completion", shell)
		path, err := exec.LookPath(shell)
		if err != nil {
			continue // nobody has to have every shell
		}
		check := exec.Command(path, "-n")
		check.Stdin = strings.NewReader(text)
		if out, err := check.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", shell, err, out)
		}
	}
}

func TestManualPagesHaveAllOptions(t *testing.T) {
	for _, program := range []string{"cli", "benchmark", "cluster"} {
		page, options := kvorum(t, "manual", program), 0
		for line := range strings.Lines(kvorum(t, "help", program)) {
			if !strings.HasPrefix(line, "  -") {
				continue
			}
			options++
			name := strings.TrimSuffix(strings.Fields(line)[0], ",")
			if !strings.Contains(page, "\n.B "+strings.ReplaceAll(name, "-", `\-`)) {
				t.Errorf("%s: the manual page lacks %s", program, name)
			}
		}
		if !strings.HasPrefix(page, ".TH ") || options < 30 {
			t.Errorf("%s: %d options, %.300s", program, options, page)
		}
	}
}

// listed returns the first word of each row of a list in a help text.
func listed(help, title string) (names []string) {
	_, list, _ := strings.Cut(help, "\n"+title+":\n")
	list, _, _ = strings.Cut(list, "\n\n")
	for _, row := range regexp.MustCompile(`(?m)^  (\S+)`).FindAllStringSubmatch(list, -1) {
		names = append(names, row[1])
	}
	return names
}

func TestEveryCommandHasItsUsageAndAnExample(t *testing.T) {
	queue := listed(kvorum(t, "help"), "programs")
	for i := 0; i < len(queue); i++ {
		name, help := queue[i], ""
		for _, option := range []string{"-h", "--help"} {
			out, err := exec.Command(peer.Binary(t), append(strings.Fields(name), option)...).CombinedOutput()
			help = strings.ToLower(string(out))
			_, examples, _ := strings.Cut(help, "examples:")
			failed := err != nil && name != "server" // the server exits with 1, as Redis does
			if failed || !strings.Contains(help, "usage: kvorum "+name) || !strings.Contains(examples, "kvorum "+name) {
				t.Errorf("kvorum %s %s: %v\n%s", name, option, err, out)
			}
		}
		for _, command := range listed(help, "commands") {
			queue = append(queue, name+" "+command)
		}
	}
	if !slices.Contains(queue, "cluster site promote") {
		t.Errorf("the walk has found only %q", queue)
	}
}

// Each program must complain about the value, which it has therefore understood.
func TestEveryProgramTakesAValueAfterAnEqualsSign(t *testing.T) {
	for _, line := range []string{
		"up single --masters=x", "init cluster shop --shards=x", "host stop --timeout=x", "cluster create --replicas=x",
		"shared list --timeout=x", "status --connection=x", "dashboard --connection=x", "server --port=x", "sentinel --check-config=x",
		"proxy --conf-file=x --test-conf", "cli --connection=x", "benchmark --connection=x", "check-aof --truncate-to-timestamp=x file",
		"check-rdb --report --top=3 x", "backup run dir --keep=x", "restore file --timeout=x", "health --connection=x",
	} {
		dir := t.TempDir()
		run := func(line string) string {
			cmd := exec.Command(peer.Binary(t), strings.Fields(line)...)
			cmd.Dir = dir
			out, err := cmd.CombinedOutput()
			if err == nil {
				t.Errorf("kvorum %s succeeds: %s", line, out)
			}
			return regexp.MustCompile(`(?m)^\d+:\w .*? [#*] `).ReplaceAllString(string(out), "") // the process ID and time of a log line
		}
		if have, want := run(line), run(strings.Replace(line, "=", " ", 1)); have != want {
			t.Errorf("kvorum %s:\n%swith two words:\n%s", line, have, want)
		}
	}
}
