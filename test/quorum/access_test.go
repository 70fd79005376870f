package quorum

import (
	"slices"
	"strings"
	"testing"

	"kvorum/client"
	"kvorum/internal/wait"
)

// Members must reach each other whatever keeps clients out.

// With replica-serve-stale-data no, the members that have left their master refuse clients and serve the candidate.
func TestCandidateCopiesFromStaleReplicas(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, "--replica-serve-stale-data", "no")
	master := g[0]
	master.want("SET k 1", "OK")
	master.must(master.Kill())
	for _, replica := range g[1:] {
		replica.await("GET k", "-MASTERDOWN")
		replica.want("PING", "-MASTERDOWN")
		replica.want("PSYNC ? -1", "-MASTERDOWN")
	}

	// The master starts without data, and cannot be elected while one replica is paused.
	master.must(g[2].Pause())
	master.must(master.StartAgain())
	reader := master.send("GET k")
	master.want("PING", "PONG")
	master.want("CONFIG SET min-sync-timeout 100", "OK")
	reader.want("-NOREPLICAS")
	master.want("CONFIG SET min-sync-timeout 600000", "OK")

	master.must(g[2].Resume())
	master.await("GET k", "1")
	g.awaitWhole().want("SET k 2", "OK")
}

// awaitInfo waits until a field of INFO contains a text.
func (m *member) awaitInfo(field, part string) {
	m.t.Helper()
	wait.For(m.t, field+" contains "+part, func() bool { return strings.Contains(client.ParseInfo(m.ask("INFO everything"))[field], part) }, m.explain)
}

// The first master has no masterauth. It holds an election after a restart, and follows its successor.
func TestMemberWithoutMasterauthUsesItsOwnPassword(t *testing.T) {
	t.Parallel()
	args := slices.Concat(patient, []string{"--requirepass", "secret"})
	first := startMember(t, nil, "127.0.0.1", true, args...)
	args = slices.Concat(args, first.asMaster(), []string{"--masterauth", "secret"})
	g := group{first, startMember(t, nil, "127.0.0.1", true, args...), startMember(t, nil, "127.0.0.1", true, args...)}
	g.awaitWhole().want("SET k 1", "OK")

	first.must(first.Kill())
	first.must(first.StartAgain())
	g.awaitWhole().want("GET k", "1")

	g[1].lead()
	g.awaitWhole().want("SET k 2", "OK")
	first.await("GET k", "2")
}

func TestOwnPasswordIsSentOnlyOnDemand(t *testing.T) {
	t.Parallel()
	master := startMember(t, nil, "127.0.0.1", true, patient...)
	replica := startMember(t, nil, "127.0.0.1", true, slices.Concat(patient, master.asMaster(), []string{"--requirepass", "secret"})...)
	group{master, replica}.awaitWhole().want("SET k 1", "OK")
	if stats := master.ask("INFO commandstats"); strings.Contains(stats, "cmdstat_auth") {
		t.Errorf("a master without a password has got AUTH:\n%s", stats)
	}
}

func TestRefusedPasswordNamesMasterauth(t *testing.T) {
	t.Parallel()
	master := startMember(t, nil, "127.0.0.1", true, slices.Concat(patient, []string{"--requirepass", "other"})...)
	master.want("ACL SETUSER repl on >word +ping +replconf +psync", "OK")
	replica := startMember(t, nil, "127.0.0.1", true, slices.Concat(patient, master.asMaster(), []string{"--requirepass", "secret"})...)
	replica.awaitInfo("sync_promise_reason", "masterauth and masteruser")
	replica.awaitInfo("master_sync_last_error", "set masterauth")
	replica.want("CONFIG SET masteruser repl masterauth word", "OK")
	replica.awaitInfo("master_link_status", "up")
}
