package interop

import (
	"strconv"
	"strings"
	"testing"

	"kvorum/test/peer"
)

// As soon as a hash has fields with TTLs, a master names the replicas that do not know them: in its log and in INFO.
// compatible-with keeps such commands away.
func TestReplicaTooOldForFieldTTLs(t *testing.T) {
	t.Parallel()
	r := startNode(t, peer.StartOracle)
	if r.AtLeast("7.4.0") || r.IsValkey9() {
		t.Skip("the real server knows TTLs on fields")
	}
	k := startNode(t, peer.StartKvorum, "--compatible-with", "7.0")
	ours := startNode(t, peer.StartKvorum)
	r.follow(t, k.port)
	ours.follow(t, k.port)
	k.must(t, "HSET", "h", "f", "v")
	if reply := k.do(t, "HEXPIRE", "h", "1000", "FIELDS", "1", "f"); !strings.Contains(reply, "compatible-with is 7.0") {
		t.Errorf("HEXPIRE replies %q", reply)
	}
	if old := k.info(t, "slaves_too_old"); old != "" {
		t.Errorf("%q cannot follow, and nothing is there that it could not take", old)
	}
	k.must(t, "CONFIG", "SET", "compatible-with", "newest")
	k.must(t, "HEXPIRE", "h", "1000", "FIELDS", "1", "f")
	name := "127.0.0.1:" + strconv.Itoa(r.port)
	k.await(t, "slaves_too_old", name+" Redis "+r.Version)
	awaitLog(t, k, "Replica "+name+" is Redis "+r.Version+" and cannot replicate hash field TTLs")
	if log := k.Log(); strings.Count(log, "cannot replicate hash field TTLs") != 1 {
		t.Error(log)
	}
}

// A master asks again for the version of a replica that did not answer at first, because it wants another password here.
func TestVersionOfReplicaIsAskedAgain(t *testing.T) {
	t.Parallel()
	r := startNode(t, peer.StartOracle)
	if r.AtLeast("7.4.0") || r.IsValkey9() {
		t.Skip("the real server knows TTLs on fields")
	}
	k := startNode(t, peer.StartKvorum)
	r.follow(t, k.port)
	r.must(t, "CONFIG", "SET", "requirepass", "secret")
	k.must(t, "HSET", "h", "f", "v")
	k.must(t, "HEXPIRE", "h", "1000", "FIELDS", "1", "f")
	awaitLog(t, k, "does not report whether it supports them")
	k.must(t, "CONFIG", "SET", "masterauth", "secret")
	k.await(t, "slaves_too_old", "127.0.0.1:"+strconv.Itoa(r.port)+" Redis "+r.Version)
}
