package cluster

import (
	"crypto/sha1"
	"fmt"
	"testing"
)

// A script that was loaded at the proxy port of a master runs at the other ports after this master has died.
func TestPlainPortScriptOutlivesTheNodeThatLoadedIt(t *testing.T) {
	t.Parallel()
	c := startPlain(t, "kk", "k")
	name := fmt.Sprintf("%x", sha1.Sum([]byte("return 7")))
	dialPlain(t, c.Masters[0]).want("SCRIPT LOAD return_7 => $40 " + name)
	c.Until("that the replica has the script", func() bool { return c.Replicas[0].Must("SCRIPT", "EXISTS", name).Elems[0].Int == 1 })
	if err := c.Masters[0].Kill(); err != nil {
		t.Fatal(err)
	}
	c.Replicas[0].Must("CLUSTER", "FAILOVER", "TAKEOVER")
	p := dialPlain(t, c.Masters[1])
	c.Until("that the new master serves", func() bool { return p.ask("EXISTS {b}k") == ":0 " })
	p.want("SCRIPT EXISTS " + name + " => *1 :1\nEVALSHA " + name + " 1 {b}k => :7\nEVALSHA " + name + " 0 => :7")
}

// What the proxy port refuses because the keys are on several masters, it refuses with the way out, and without a change of the data.
func TestPlainPortRefusalsNameTheWayOut(t *testing.T) {
	t.Parallel()
	c := startPlain(t, "kk", "")
	const purge = "return_redis.call('DEL',unpack(redis.call('KEYS',ARGV[1])))"
	const slots = "-CROSSSLOT Keys in request don't hash to the same slot: keys that are used together need the same hash tag"
	const keyless = "-CROSSSLOT The script uses KEYS and the call names no keys"
	const database = "-ERR DB index is out of range: use database 0, or start all nodes of the cluster with cluster-databases"
	name := dialPlain(t, c.Masters[1]).ask("SCRIPT LOAD " + purge)[len("$40 "):]
	dialPlain(t, c.Masters[0]).want(`
		MSET {a}k 1 {b}k 1 => +OK
		EVAL ` + purge + ` 0 * => ` + keyless + `
		EVALSHA ` + name + ` 0 * => ` + keyless + `
		RENAME {a}k {b}k => ` + slots + `
		EVAL return_1 2 {a}k {b}k => ` + slots + `
		MULTI => +OK
		DEL {a}k => +QUEUED
		DEL {b}k => ` + slots + `
		DISCARD => +OK
		SELECT 1 => ` + database + `
		MULTI => +OK
		SELECT 1 => +QUEUED
		EXEC => *1 ` + database + `
		DBSIZE => :2
		EVAL ` + purge + ` 1 {b} {b}* => :1`)
}
