package up_test

import (
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"kvorum/programs/dashboard/act"
)

// refusedStart returns the output of a start that must fail.
func refusedStart(t *testing.T, part string, args ...string) string {
	t.Helper()
	p := start(t, args...)
	until(t, "for the refusal", p, func() bool {
		if strings.Contains(p.output(), "Ctrl-C stops") || strings.Contains(p.output(), "still waiting") {
			t.Fatalf("the start is not refused:\n%s", p.output())
		}
		return strings.Contains(p.output(), part)
	})
	<-p.done
	return p.output()
}

// choose runs the shell command that a refusal offers.
func choose(t *testing.T, refusal, choice string) {
	t.Helper()
	line := regexp.MustCompile(choice + `: +(.*)`).FindStringSubmatch(refusal)[1]
	if text, err := exec.Command("sh", "-c", line).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", line, err, text)
	}
}

func TestOutdatedAOFIsNotLoaded(t *testing.T) {
	t.Parallel()
	port := reserve(t, 1)
	args := []string{"single", "--port", strconv.Itoa(port), "--dir", t.TempDir(), "--", "--appendonly", "yes"}
	p := started(t, args...)
	off := act.Request{Action: "setting", Name: "appendonly", Value: "no"}
	awaitPlan(t, p, off, "risk.aof.off")
	awaitPlan(t, p, off, "risk.directive")
	wantReply(t, ask(t, port, "CONFIG", "SET", "appendonly", "no")+ask(t, port, "SET", "a", "later"), "OKOK")
	p.stop()
	choose(t, refusedStart(t, "has run with appendonly no", args...), "load the snapshot")
	p = started(t, args...)
	wantReply(t, ask(t, port, "GET", "a"), "later")

	// An AOF that is turned on again at runtime is complete.
	wantReply(t, ask(t, port, "CONFIG", "SET", "appendonly", "no")+ask(t, port, "SET", "a", "last")+ask(t, port, "CONFIG", "SET", "appendonly", "yes"), "OKOKOK")
	until(t, "that the AOF is rewritten", p, func() bool {
		info := ask(t, port, "INFO", "persistence")
		return strings.Contains(info, "aof_enabled:1") && strings.Contains(info, "aof_rewrite_in_progress:0") && strings.Contains(info, "aof_rewrite_scheduled:0")
	})
	p.stop()
	started(t, args...)
	wantReply(t, ask(t, port, "GET", "a"), "last")
}

// One start without the AOF saves an empty snapshot, which is newer than the AOF.
func TestAOFOutlastsAStartWithoutIt(t *testing.T) {
	t.Parallel()
	port := reserve(t, 1)
	args := []string{"single", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", t.TempDir()}
	p := started(t, append(args, "--", "--save", "")...)
	wantReply(t, ask(t, port, "SET", "a", "kept"), "OK")
	p.stop()
	p = started(t, append(args, "--", "--appendonly", "no")...)
	p.await("does not load its AOF")
	p.stop()
	choose(t, refusedStart(t, "has run with appendonly no", args...), "load the AOF")
	started(t, args...)
	wantReply(t, ask(t, port, "GET", "a"), "kept")
}
