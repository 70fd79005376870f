package rdb

import (
	"strconv"
	"testing"

	"kvorum/test/peer"
)

// Payloads of DUMP can be restored on a real server, and its payloads here.
func TestDumpToReal(t *testing.T) {
	ours, theirs := dial(t, peer.StartKvorum(t)), dial(t, peer.StartOracle(t))
	t.Run("ours", func(t *testing.T) { carry(t, ours, theirs) })
	t.Run("theirs", func(t *testing.T) { carry(t, theirs, ours) })
}

// carry copies all values with DUMP and RESTORE to the other server, and back again.
func carry(t *testing.T, from, to *client) {
	from.T, to.T = t, t
	from.Must("FLUSHALL")
	to.Must("FLUSHALL")
	from.values(7)
	for _, k := range from.keys() {
		payload := from.text("DUMP", k)
		expiry := from.Must("PEXPIRETIME", k).Int
		if expiry > 0 {
			to.Must("RESTORE", k, itoa(expiry), payload, "ABSTTL")
		} else {
			to.Must("RESTORE", k, "0", payload)
		}
		want := from.describe(k)
		if got := to.describe(k); got != want {
			t.Errorf("%q of %s\n%s: %s\n%s: %s", k, from.Server, from.Server, want, to.Server, got)
		}
		from.Must("RESTORE", k, "0", to.text("DUMP", k), "REPLACE")
		if expiry > 0 {
			from.Must("PEXPIREAT", k, itoa(expiry))
		}
		if got := from.describe(k); got != want {
			t.Errorf("%q back at %s\nwas %s\nis %s", k, from.Server, want, got)
		}
	}
}
func itoa(n int64) string { return strconv.FormatInt(n, 10) }
