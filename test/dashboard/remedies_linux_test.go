package dashboard

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// Each row breaks a real deployment. The test does what kvorum status prints first, and awaits health.
func TestFirstRemedyWorks(t *testing.T) {
	t.Parallel()
	var rows sync.WaitGroup // they mostly wait, so -parallel is not to limit them
	for _, row := range []struct {
		name, code string // of the first problem
		breaks     func(*incident)
	}{
		{"dead host", "machine", deadHost},
		{"power loss and a dead host", "election", powerLoss},
		{"changed addresses", "moved", changedAddresses(false)},
		{"changed announced addresses", "isolated", changedAddresses(true)},
		{"cut cluster link", "cut", cutClusterLink},
		{"cut Sentinel link", "cut", cutSentinelLink},
		{"protected mode", "protected", protectedReplica},
		{"clone", "clone", clonedNode},
		{"unassigned slot", "slots.unserved", unassignedSlot},
		{"expiring certificate", "cert.expiring", oldCertificate(false)},
		{"expired certificate", "cert.expired", oldCertificate(true)},
		{"replicas without a password", "password.open", openReplica},
		{"master without masterauth", "password.failover", masterWithoutCredentials},
		{"wrong masterauth", "password.replica", wrongMasterauth},
		{"replica without min-sync-replicas", "sync.setting", asynchronousReplacement},
		{"min-replicas-to-write", "few", tooFewReplicas},
		{"empty master", "empty", emptyMaster},
		{"full disk", "disk", failedSnapshot},
		{"maxmemory", "memory.full", exhaustedMemory},
		{"stopped backup", "backup.stopped", stoppedBackup},
	} {
		rows.Go(func() {
			t.Run(row.name, func(t *testing.T) {
				in := &incident{T: t}
				row.breaks(in)
				in.follow(in.await("the first problem is "+row.code, func(r diagnosis) bool { return !r.Healthy && r.Problems[0].Code == row.code }))
				in.await("the deployment is healthy", func(r diagnosis) bool { return r.Healthy })
			})
		})
	}
	rows.Wait()
}

// incident is a broken deployment, and its operator.
type incident struct {
	*testing.T
	args      []string // of kvorum status
	statusOn  []string // words that run it on another host
	commandOn []string // the same for the commands of the remedy

	advice    string // words of the remedy that are no command
	byHand    func() // does what they say, before the commands
	addresses string // what the operator fills in
	then      func() // what follows the commands
}

type diagnosis struct {
	Healthy  bool
	Problems []struct {
		Code, Remedy string
		Commands     []string
	}
}

func (in *incident) asks(s *server, options ...string) { in.args = append(options, s.address()) }

func (in *incident) must(err error) {
	in.Helper()
	if err != nil {
		in.Fatal(err)
	}
}

func (in *incident) await(what string, fits func(diagnosis) bool) (r diagnosis) {
	in.Helper()
	var out []byte
	wait.For(in, what, func() bool {
		words := slices.Concat(in.statusOn, []string{peer.Binary(in), "status", "--json"}, in.args)
		var err error
		out, err = exec.Command(words[0], words[1:]...).Output()
		r = diagnosis{}
		if json.Unmarshal(out, &r) != nil || r.Healthy != (err == nil) {
			in.Fatalf("%v\n%s", err, out)
		}
		in.Logf("%+v", r.Problems)
		return fits(r)
	}, func() { in.Logf("%s", out) })
	return r
}

// follow carries out the first remedy. Its commands go to a shell as they are printed.
func (in *incident) follow(r diagnosis) {
	first := r.Problems[0]
	if !strings.Contains(first.Remedy, in.advice) {
		in.Fatalf("the remedy lacks %q: %s", in.advice, first.Remedy)
	}
	if in.byHand != nil {
		in.byHand()
	}
	bin := in.TempDir()
	in.must(os.Symlink(peer.Binary(in), filepath.Join(bin, "kvorum")))
	for _, line := range first.Commands {
		line = strings.Replace(line, "OTHER-NEW-ADDRESSES...", in.addresses, 1)
		words := slices.Concat(in.commandOn, []string{"/bin/sh", "-c", line})
		cmd := exec.Command(words[0], words[1:]...)
		cmd.Env, cmd.Stdin = []string{"PATH=" + bin}, strings.NewReader("yes\n")
		out, err := cmd.CombinedOutput()
		in.Logf("%s\n%s", line, out)
		in.must(err)
	}
	if in.then != nil {
		in.then()
	}
}
