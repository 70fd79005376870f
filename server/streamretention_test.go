package server_test

import (
	"bufio"
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"

	"kvorum/server"
	"kvorum/server/servertest"
)

const awayValues = 24 // number of values of size fullSyncValue: far more than the backlog holds

// again connects the replica once more and asks for the stream from the offset at on.
func (r *rawReplica) again(in *servertest.Instance, at int64, want string) *rawReplica {
	r.t.Helper()
	next := dialReplica(r.t, in, "capa eof capa psync2")
	next.id, next.at = r.id, at
	fmt.Fprintf(next.conn, "PSYNC %s %d\r\n", r.id, at+1)
	next.expect(want)
	return next
}

func endOfStream(t testing.TB, c *servertest.Conn) int64 {
	t.Helper()
	end, err := strconv.ParseInt(c.Info("master_repl_offset"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return end
}

// A replica loses its connection while it loads its snapshot. When it comes back it gets the
// stream behind the snapshot, although the backlog does not reach so far, and needs no second
// snapshot.
func TestReplicaGoesOnFromItsSnapshot(t *testing.T) {
	t.Parallel()
	for _, eof := range []bool{true, false} {
		t.Run(fmt.Sprintf("eof=%v", eof), func(t *testing.T) {
			in := servertest.Start(t, "repl-diskless-sync-delay 0", "repl-backlog-size 1mb")
			c := in.Dial()
			r := askFull(t, in, eof)
			r.begin()
			r.payload()
			value := strings.Repeat("v", fullSyncValue)
			setMany(c, awayValues/2, value)
			r.conn.Close()
			await(t, func() bool { return c.Info("connected_slaves") == "0" })
			for i := awayValues / 2; i < awayValues; i++ {
				c.Want("+OK", "SET", "k"+strconv.Itoa(i), value+strconv.Itoa(i))
			}
			r = r.again(in, r.at, "+CONTINUE")
			r.wantValues(awayValues, value)
			r.online()
			await(t, func() bool { return in.Server.StreamHolds() == 0 })
			if full, partial := c.Info("sync_full"), c.Info("sync_partial_ok"); full != "1" || partial != "1" {
				t.Errorf("%s full synchronizations, %s partial\n%s", full, partial, in.Log)
			}
		})
	}
}

// The same holds for a replica that was already reading the stream behind its snapshot. The bytes
// that it was sent and has not acknowledged may have been lost, so they are still kept.
func TestReplicaGoesOnAmidCatchingUp(t *testing.T) {
	t.Parallel()
	in := servertest.Start(t, "repl-diskless-sync-delay 0", "repl-backlog-size 1mb")
	c := in.Dial()
	r := askFull(t, in, true)
	r.begin()
	r.payload()
	value := strings.Repeat("v", fullSyncValue)
	setMany(c, awayValues, value)
	fmt.Fprintf(r.conn, "REPLCONF ACK %d\r\n", r.at)
	const taken = 3*fullSyncValue + 1000
	first := make([]byte, taken)
	if _, err := io.ReadFull(r.in, first); err != nil {
		t.Fatal(err)
	}
	r.conn.Close()
	await(t, func() bool { return c.Info("connected_slaves") == "0" })
	r = r.again(in, r.at+taken, "+CONTINUE")
	r.in = bufio.NewReader(io.MultiReader(strings.NewReader(string(first)), r.in))
	r.wantValues(awayValues, value)
}

// The stream that is kept for one replica is not given up because another replica comes back that
// needs only the backlog.
func TestStreamIsKeptForWhoIsAway(t *testing.T) {
	t.Parallel()
	in := servertest.Start(t, "repl-diskless-sync-delay 0", "repl-backlog-size 1mb")
	c := in.Dial()
	r := askFull(t, in, true)
	r.begin()
	r.payload()
	r.conn.Close()
	await(t, func() bool { return c.Info("connected_slaves") == "0" })
	value := strings.Repeat("v", fullSyncValue)
	setMany(c, awayValues, value)
	other := dialReplica(t, in, "listening-port 7 capa eof capa psync2")
	fmt.Fprintf(other.conn, "PSYNC %s %d\r\n", r.id, endOfStream(t, c)+1)
	other.expect("+CONTINUE")
	await(t, func() bool { return in.Server.StreamHolds() == 2 })
	other.online()
	await(t, func() bool { return in.Server.StreamHolds() == 1 })
	r.again(in, r.at, "+CONTINUE").wantValues(awayValues, value)
}

// The stream that is kept for absent replicas is given up when the disk fails, and when the
// server gets another replication ID. The replicas then need a full synchronization.
func TestStreamForReplicasAwayEnds(t *testing.T) {
	t.Parallel()
	value := strings.Repeat("v", fullSyncValue)
	for _, c := range []struct {
		name string
		end  func(in *servertest.Instance, admin *servertest.Conn)
	}{
		{"disk", func(in *servertest.Instance, _ *servertest.Conn) {
			in.Server.FailStreamDisk(server.ErrDiskFull, 1<<20)
		}},
		{"history", func(in *servertest.Instance, admin *servertest.Conn) {
			admin.Want("+OK", "CONFIG", "SET", "repl-backlog-ttl", "1")
			await(t, func() bool { return admin.Info("repl_backlog_active") == "0" })
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			in := servertest.Start(t, "repl-diskless-sync-delay 0", "repl-backlog-size 1mb")
			admin := in.Dial()
			r := askFull(t, in, true)
			r.begin()
			r.payload()
			r.conn.Close()
			await(t, func() bool { return admin.Info("connected_slaves") == "0" })
			c.end(in, admin)
			setMany(admin, awayValues, value)
			await(t, func() bool { return in.Server.StreamHolds() == 0 })
			r.again(in, r.at, "+FULLRESYNC")
		})
	}
}

// INFO shows the first offset from which a replica can continue, including the stream that is
// kept on disk for another replica. A replica that asks for this offset gets the stream.
func TestInfoTellsTheStreamInReach(t *testing.T) {
	t.Parallel()
	in := servertest.Start(t, "repl-diskless-sync-delay 0", "repl-backlog-size 1mb")
	c := in.Dial()
	r := askFull(t, in, true)
	r.begin()
	r.payload()
	value := strings.Repeat("v", fullSyncValue)
	setMany(c, awayValues, value)
	await(t, func() bool { return in.Server.StreamOnDisk() > awayValues/2*fullSyncValue })
	reach := func() (first, length int64) {
		for field, v := range map[string]*int64{"repl_backlog_first_byte_offset": &first, "repl_backlog_histlen": &length} {
			if _, err := fmt.Sscan(c.Info(field), v); err != nil {
				t.Fatal(err)
			}
		}
		return first, length
	}
	first, length := reach()
	if first > r.at+1 || length < awayValues*fullSyncValue || first+length != endOfStream(t, c)+1 {
		t.Errorf("%d bytes from %d on, for a replica that has %d of %d", length, first, r.at, endOfStream(t, c))
	}
	other := r.again(in, first-1, "+CONTINUE")
	for _, replica := range []*rawReplica{r, other} {
		replica.online()
		replica.wantValues(awayValues, value)
	}
	// No replica needs the files any more, so their offsets are not offered any more.
	await(t, func() bool { _, length = reach(); return length < 2*fullSyncValue })
	r.again(in, r.at, "+FULLRESYNC")
}
