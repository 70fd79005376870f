package cluster

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"kvorum/certs/certstest"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

// exports returns how many moves a node has begun by itself.
func exports(n *Node) (count int) {
	for _, j := range n.Must("CLUSTER", "GETSLOTMIGRATIONS").Elems {
		for i := 0; i+1 < len(j.Elems); i += 2 {
			if string(j.Elems[i].Str) == "operation" && string(j.Elems[i+1].Str) == "EXPORT" {
				count++
			}
		}
	}
	return count
}

// The manager lets nodes of kvorum move whole slots, and moves keys with MIGRATE where a node cannot do this, may
// not do this, or the user does not want it. The output is the same.
func TestManagerLetsNodesMoveSlots(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkr", "")
	r := client(t, c)
	fill(t, r, 0, 1000)
	a, b, real := c.Masters[0], c.Masters[1], c.Masters[2]
	for _, n := range []*Node{a, b} {
		n.Must("ACL", "SETUSER", "careful", "on", ">secret", "~*", "&*", "+@all", "-cluster|migrateslots")
	}
	real.Must("ACL", "SETUSER", "careful", "on", ">secret", "~*", "&*", "+@all")
	reshard := func(from, to *Node, more ...string) string {
		args := []string{"reshard", a.address(), "--from", from.ID, "--to", to.ID, "--slots", "50", "--yes"}
		return mustManage(t, true, append(args, more...)...)
	}
	for _, step := range []struct {
		what     string
		from, to *Node
		more     string
		whole    int // moves that the source begins by itself
		says     string
	}{
		{"two nodes of kvorum", a, b, "", 1, ""},
		{"the slots go back", b, a, "", 1, ""},
		{"the user wants MIGRATE", a, b, "--key-by-key", 0, ""},
		{"the target is a real node", a, real, "", 0, ""},
		{"the node refuses the command", a, b, "--user careful --pass secret", 0, "so MIGRATE is used: NOPERM"},
	} {
		before := exports(step.from)
		out := reshard(step.from, step.to, strings.Fields(step.more)...)
		if n := exports(step.from) - before; n != step.whole {
			t.Errorf("%s: the source has moved slots by itself %d times, not %d", step.what, n, step.whole)
		}
		if n := strings.Count(out, "\nMoving slot "); n != 50 || !strings.Contains(out, step.says) {
			t.Errorf("%s: %d lines about moved slots\n%s", step.what, n, out)
		}
		settled(c, 3)
	}
	for _, step := range []struct{ to, more, says string }{
		{real.ID, "", "cannot migrate slots atomically"},
		{b.ID, "--user careful --pass secret", "cannot migrate the slots atomically: NOPERM"},
	} {
		args := []string{"reshard", a.address(), "--from", a.ID, "--to", step.to, "--slots", "50", "--yes", "--cluster-use-atomic-slot-migration"}
		out, status := manage(t, true, append(args, strings.Fields(step.more)...)...)
		if status != 1 || !strings.Contains(out, step.says) || strings.Contains(out, "\nMoving slot ") {
			t.Errorf("MIGRATE is forbidden: status %d\n%s", status, out)
		}
	}
	reshard(a, b, "--cluster-use-atomic-slot-migration")
	settled(c, 3)
	mustManage(t, true, "rebalance", a.address(), "--threshold", "1")
	settled(c, 3)
	check(t, r, 1000)
}

// A move that somebody cancels, or that meets another one, ends the command with the reason, and nothing changes.
func TestManagerReportsMovesThatEndEarly(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkk", "", "--enable-debug-command", "yes")
	r := client(t, c)
	fill(t, r, 0, 300)
	from, to := c.Masters[0], c.Masters[1]
	from.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "1")
	cmd := exec.Command(peer.Binary(t), "cluster", "reshard", to.address(), "--from", from.ID, "--to", to.ID, "--slots", "50", "--yes")
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	awaitMove(t, c, from, "waiting-to-pause")
	text, status := manage(t, true, "reshard", to.address(), "--from", from.ID, "--to", to.ID, "--slots", "10", "--yes")
	if status != 1 || !strings.Contains(text, "is still busy with an earlier migration of the slots 0-49") {
		t.Errorf("a second move of the same slots: status %d\n%s", status, text)
	}
	from.Must("CLUSTER", "CANCELSLOTMIGRATIONS")
	err := cmd.Wait()
	if !strings.Contains(out.String(), "was cancelled. The slots are where they were.") || err == nil {
		t.Errorf("a cancelled move: %v\n%s", err, out.String())
	}
	mustManage(t, true, "check", to.address())
	check(t, r, 300)

	// Ctrl-C waits for the end of a move that is under way.
	cmd = exec.Command(peer.Binary(t), cmd.Args[1:]...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	c.Until("that another move waits", func() bool {
		state, _ := newestMove(t, from)
		return state == "waiting-to-pause"
	})
	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	from.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "0")
	if err := cmd.Wait(); err != nil {
		t.Errorf("an interrupted command whose last move has succeeded: %v", err)
	}
	if state, _ := newestMove(t, from); state != "success" {
		t.Errorf("the command has ended before its move, which is %s", state)
	}
	check(t, r, 300)
}

// A dry run of fix names every repair, one of call names what each node would get, and the cluster stays as it is.
func TestDryRunsChangeNothing(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkk", "", "--cluster-require-full-coverage", "no")
	a, b := c.Masters[0], c.Masters[1]
	a.Must("SET", "{06S}key", "value") // slot 0
	a.Must("CLUSTER", "SETSLOT", "0", "MIGRATING", b.ID)
	b.Must("CLUSTER", "SETSLOT", "0", "IMPORTING", a.ID)
	for _, n := range c.Masters {
		n.Must("CLUSTER", "DELSLOTS", "16383")
	}
	state := func() string {
		words := []string{a.Ask("DBSIZE")}
		for _, n := range c.Masters {
			for _, line := range n.Lines() {
				if strings.Contains(line, "myself") {
					words = append(words, strings.Fields(line)[8:]...)
				}
			}
		}
		return strings.Join(words, " ")
	}
	before := state()
	for _, step := range []struct {
		command string
		status  int
		says    []string
	}{
		{"fix " + a.address() + " --dry-run", 1, []string{"Moving slot 0 from " + a.address() + " to " + b.address() + ": 1 keys", "Covering slot 16383 with"}},
		{"call " + a.address() + " del {06S}key --dry-run", 0, []string{a.address() + " would get del {06S}key", b.address() + " would get"}},
		{"del-node " + a.address() + " " + b.ID + " --dry-run", 1, []string{"is not empty"}},
		{"set-timeout " + a.address() + " 5000 --dry-run", 0, []string{b.address() + " would get the timeout"}},
	} {
		out, status := manage(t, true, strings.Fields(step.command)...)
		for _, want := range step.says {
			if !strings.Contains(out, want) || status != step.status {
				t.Errorf("%s: status %d, no %q in\n%s", step.command, status, want, out)
			}
		}
		if now := state(); now != before {
			t.Fatalf("%s has changed the cluster\nfrom %s\nto   %s", step.command, before, now)
		}
	}
	mustManage(t, true, "fix", a.address())
	settled(c, 3)
	mustManage(t, true, "check", a.address())
}

// The manager works on a cluster that takes nothing but encrypted connections, with the options of redis-cli.
func TestManagerWithTLS(t *testing.T) {
	t.Parallel()
	a := certstest.New(t)
	c := StartSecure(t, a, "kkk", "")
	from, to, own := c.Masters[0], c.Masters[1], a.Client("manager")
	secure := []string{"--tls", "--cacert", a.File, "--cert", own.Cert, "--key", own.Key}
	reshard := []string{"reshard", from.address(), "--from", from.ID, "--to", to.ID, "--slots", "10", "--yes"}
	mustManage(t, true, append(reshard, secure...)...)
	mustManage(t, true, append(append(reshard, "--key-by-key"), secure...)...)
	if out := mustManage(t, true, append(secure, "--cluster", "check", to.address())...); !strings.Contains(out, "5441 slots") {
		t.Error(out)
	}
	port := peer.ReservePort(t)
	source := peer.StartUnder(t, nil, true, append(peer.SecureArgs(a, port), "--bind", "127.0.0.1")...)
	if v, err := (deploy.Node{Server: source}).Do("SET", "imported", "1"); err != nil || v.IsError() {
		t.Fatal(v, err)
	}
	mustManage(t, true, append([]string{"import", to.address(), "--from", "127.0.0.1:" + strconv.Itoa(port), "--from-tls", "--copy"}, secure...)...)
	if n := totalKeys(c); n != 1 {
		t.Errorf("%d keys have come from an encrypted server, not 1", n)
	}
	for _, wrong := range []struct{ options, says string }{
		{"", "does not answer"},
		{"--tls", "Could not negotiate a TLS connection"},
		{"--tls --cert " + own.Cert, "a certificate needs its key"},
	} {
		out, status := manage(t, true, append([]string{"check", to.address()}, strings.Fields(wrong.options)...)...)
		if status != 1 || !strings.Contains(out, wrong.says) {
			t.Errorf("with the options %q: status %d, no %q in\n%s", wrong.options, status, wrong.says, out)
		}
	}
}

// A Redis replica that is promoted during an atomic migration keeps stale keys. So the manager avoids one, and its master warns of one.
func TestTargetWithARedisReplicaGetsKeysOneByOne(t *testing.T) { reshardBesideRedisReplica(t, 1, 0) }

func TestSourceWithARedisReplicaGivesKeysOneByOne(t *testing.T) { reshardBesideRedisReplica(t, 0, 1) }

func reshardBesideRedisReplica(t *testing.T, source, target int) {
	t.Parallel()
	c := Start(t, "kk", "r")
	to, from := c.Masters[target], c.Masters[source]
	help := c.Replicas[0].Must("CLUSTER", "HELP")
	if strings.Contains(help.Text(), "GETSLOTMIGRATIONS") {
		t.Skip("the other server deletes the keys of an unfinished migration")
	}
	reshard := []string{"reshard", to.address(), "--from", from.ID, "--to", to.ID, "--slots", "2", "--yes"}
	if out := mustManage(t, true, reshard...); exports(from) != 0 || !strings.Contains(out, "would keep stale keys") {
		t.Errorf("%d atomic migrations\n%s", exports(from), out)
	}
	settled(c, 3)
	mustManage(t, true, append(reshard, "--use-atomic-slot-migration")...)
	c.Until("that the master warns", func() bool { return strings.Contains(c.Masters[0].Log(), "is neither kvorum nor Valkey 9") })
}
