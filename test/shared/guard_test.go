package shared

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/client"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

func TestRecycledClusterNodeBringsNoEntries(t *testing.T) {
	t.Parallel()
	recycled, other := ours.Server(t, deploy.InCluster(t, 60000)...), ours.Server(t, deploy.InCluster(t, 60000)...)
	deploy.Form([][]deploy.Node{{other}})
	at(t, recycled).fails("not part of a cluster yet", "set", "user", "dev", "on")
	recycled.Must("CLUSTER", "ADDSLOTS", "0")
	at(t, recycled).must("set", "user", "dev", "on", "nopass", "+@all")
	out, err := exec.Command(peer.Binary(t), "cluster", "add-node", address(recycled), address(other)).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "has shared entries") {
		t.Errorf("add-node: %v\n%s", err, out)
	}
	nodesFile := setting(recycled, "cluster-config-file")
	if !filepath.IsAbs(nodesFile) {
		nodesFile = filepath.Join(setting(recycled, "dir"), nodesFile)
	}
	check(t, recycled.Kill())
	check(t, os.Remove(nodesFile))
	check(t, recycled.StartAgain())
	if hasUser(recycled, "dev") {
		t.Error(recycled.Log())
	}
}

func TestStandaloneServerBringsNoEntriesIntoACluster(t *testing.T) {
	t.Parallel()
	n := ours.Server(t)
	at(t, n).must("set", "config", "maxmemory", "3mb")
	check(t, n.Kill())
	check(t, n.StartAgainWith(deploy.InCluster(t, 60000)...))
	if info(n)["shared_entries"] != "" || setting(n, "maxmemory") != "0" {
		t.Error(n.Log())
	}
}

func TestServersWithoutPortsHaveFilesOfTheirOwn(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := func() string {
		c, err := peer.StartKvorum(t, "--dir", dir).Dial()
		check(t, err)
		defer c.Close()
		v, err := c.DoChecked("SHARED", "STATUS")
		check(t, err)
		return client.Fields(v)["file"]
	}
	if first, second := file(), file(); first == second {
		t.Error(first)
	}
}

func TestOlderRestrictionsHoldForShared(t *testing.T) {
	t.Parallel()
	n := ours.Server(t)
	for rules, allowed := range map[string]bool{"+@all -acl -config": false, "+@admin -acl|setuser": false, "+@all -acl +shared": true, "+@all -acl +shared|status": false,
		"+@all -flushall": true} {
		n.Must(append([]string{"ACL", "SETUSER", "app", "reset", "on", ">pw"}, strings.Fields(rules)...)...)
		c, err := login(n, "app", "pw")
		check(t, err)
		if _, err := c.Call("SHARED", "PREPARE", "USER", "root", "+@all"); (err == nil) != allowed {
			t.Errorf("%s: %v", rules, err)
		}
		c.Close()
	}
	if v, _ := ours.Server(t, "--rename-command", "CONFIG", "").Do("SHARED", "PREPARE", "CONFIG", "maxmemory", "1"); !v.IsError() {
		t.Error("SHARED replaces a CONFIG that is renamed")
	}
}

func TestChangesThatCannotBeUndoneAreRefused(t *testing.T) {
	t.Parallel()
	master := deploy.Group(t, "kk", "--repl-diskless-sync-delay", "0")[0]
	k := at(t, master, "--force")
	k.fails("could not be undone", "set", "user", "default", "-@dangerous")
	k.fails("user of replication", "set", "user", "default", "-psync")
	k.fails("at least 32", "set", "config", "maxclients", "1")
	k.fails("at least", "set", "config", "proto-max-bulk-len", "1mb")
	k.fails("at least", "set", "config", "maxmemory-clients", "1mb")
	k.fails("at least", "set", "config", "client-output-buffer-limit", "normal 1mb 0 0")
	k.must("set", "config", "client-output-buffer-limit", "pubsub 1mb 0 0")
	k.must("set", "user", "weak", "on", ">pw", "+shared")
	k.fails("cannot replicate", "set", "config", "masteruser", "weak", "masterauth", "pw")
	k.must("set", "user", "default", "-flushall")
	at(t, ours.Server(t, "--requirepass", "pw"), "-a", "pw").fails("no password left", "set", "user", "default", "<pw")

	k.options, k.stdin = []string{"-x"}, "n0t-f0r-l0gs\n"
	if out, ok := k.try("set", "user", "shop"); ok || strings.Contains(out, "n0t-f0r") {
		t.Error(out)
	}
	check(t, master.Kill())
	check(t, master.StartAgainWith("--requirepass", "later"))
	contains(t, master.Log(), "overrides requirepass")
}

func TestUserThatDiffersBetweenMastersNeedsAllItsRules(t *testing.T) {
	t.Parallel()
	a, b := ours.Server(t, deploy.InCluster(t, 60000)...), ours.Server(t, deploy.InCluster(t, 60000)...)
	deploy.Form([][]deploy.Node{{a}, {b}})
	a.Must("ACL", "SETUSER", "shop", "on", ">old", "+@read")
	at(t, a, "--force").fails("could not be undone", "set", "user", "default", "-cluster")
	at(t, a).fails("beginning with reset", "set", "user", "shop", ">new")
	at(t, a).must("set", "user", "shop", "reset", "on", ">new", "+@read")
}

func TestLimitWithoutItsUnitIsRefused(t *testing.T) {
	t.Parallel()
	n := ours.Server(t, "--maxmemory-policy", "allkeys-lru")
	n.Must("SET", "a", "1")
	at(t, n).fails("--force", "set", "config", "maxmemory", "4")
	at(t, n).must("set", "config", "maxmemory", "4gb")
	if n.Ask("GET", "a") != "1" {
		t.Error("the key was evicted")
	}
	contains(t, at(t, n, "--force").must("set", "config", "maxmemory", "4"), "will evict keys")
}
