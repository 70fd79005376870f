package rdb

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// Valkey 9 takes hashes with TTLs on fields from kvorum: as a replica, in a file, and by MIGRATE. They come back
// unchanged.
func TestValkeyReadsOurFieldsWithTTLs(t *testing.T) {
	peer.UseValkey(t)
	port, theirPort, dir := strconv.Itoa(peer.ReservePort(t)), strconv.Itoa(peer.ReservePort(t)), t.TempDir()
	ours := dial(t, peer.StartKvorum(t, append([]string{"--port", port, "--dir", dir, "--repl-diskless-sync-delay", "0"}, newerSettings...)...))
	ours.Must("FUNCTION", "LOAD", newerLibrary)
	for _, line := range newerValues {
		ours.Try(strings.Fields(line)...)
	}
	large := []string{"HSET", "timedlarge"} // is written in parts: many fields, and some long values
	for i := range 2000 {
		large = append(large, "f"+strconv.Itoa(i), strings.Repeat("v", 1+(i%200/199)*100_000))
	}
	ours.Must(large...)
	ours.Must("HPEXPIREAT", "timedlarge", "33177117420000", "FIELDS", "3", "f0", "f1000", "f1999")
	want := withoutUses(ours.lines())

	theirs := dial(t, peer.StartOracle(t, append([]string{"--port", theirPort, "--replicaof", "127.0.0.1 " + port}, newerSettings...)...))
	wait.For(t, "that Valkey has the data", func() bool { return strings.Contains(theirs.text("INFO", "replication"), "master_link_status:up") },
		func() { t.Log(theirs.Server.Log()) })
	compareLines(t, withoutUses(theirs.lines()), want)

	ours.Must("CONFIG", "SET", "rdb-version", "80")
	ours.Must("SAVE")
	compareLines(t, withoutUses(dial(t, peer.StartOracle(t, append([]string{"--dir", dir}, newerSettings...)...)).lines()), want)

	ours.Must("CONFIG", "SET", "rdb-version", "10")
	ours.Must("SELECT", "0")
	ours.Must("PERSIST", "due") // MIGRATE sends the time that is left, which is counted anew on the other server
	want = withoutUses(ours.lines())
	theirs.Must("REPLICAOF", "NO", "ONE")
	theirs.Must("FLUSHALL")
	for _, way := range []struct {
		from, to *client
		port     string
	}{{ours, theirs, theirPort}, {theirs, ours, port}} {
		for _, db := range []string{"0", "3"} {
			way.from.Must("SELECT", db)
			way.from.Must(slices.Concat([]string{"MIGRATE", "127.0.0.1", way.port, "", db, "20000", "KEYS"}, way.from.keys())...)
		}
		compareLines(t, withoutUses(way.to.lines()), want)
	}
}
