package server_test

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"kvorum/base/checksum"
	"kvorum/server"
	"kvorum/server/servertest"
)

// loaded returns a replica that has done a full synchronization and has the whole stream.
func loaded(t *testing.T, in *servertest.Instance) *rawReplica {
	t.Helper()
	r := askFull(t, in, true)
	r.begin()
	r.payload()
	r.online()
	await(t, func() bool { return in.Server.StreamHolds() == 0 })
	return r
}

// A replica falls further behind than client-output-buffer-limit allows in memory. It is not
// disconnected: after a full synchronization it would be as slow as before. The missing stream
// waits on disk, and the replica gets all of it, however often this happens.
func TestSlowReplicaIsKept(t *testing.T) {
	t.Parallel()
	for _, tier := range []string{"0", "4mb", "64mb"} {
		t.Run(tier, func(t *testing.T) {
			in := servertest.Start(t, "repl-diskless-sync-delay 0", "repl-backlog-size 1mb", "repl-backlog-disk-size "+tier,
				"client-output-buffer-limit replica 4mb 0 0")
			c := in.Dial()
			r := loaded(t, in)
			value := strings.Repeat("v", fullSyncValue)
			for round := range 2 {
				setMany(c, awayValues, value)
				await(t, func() bool { return in.Server.StreamHolds() == 1 && streamMemory(t, c) < 6<<20 })
				r.wantValues(awayValues, value)
				r.ack(int(endOfStream(t, c)))
				await(t, func() bool { return in.Server.StreamHolds() == 0 })
				if have := strings.Count(in.Log.String(), "buffering its replication stream on disk"); have != round+1 {
					t.Errorf("the log says so %d times\n%s", have, in.Log)
				}
			}
			if full := c.Info("sync_full"); full != "1" {
				t.Errorf("%s full synchronizations", full)
			}
		})
	}
}

// The same holds for a replica that falls behind while the stream is already written to disk for
// another replica, from a later offset on.
func TestSlowReplicaBesideAnother(t *testing.T) {
	t.Parallel()
	in := servertest.Start(t, "repl-diskless-sync-delay 0", "repl-backlog-size 1mb", "client-output-buffer-limit replica 16mb 0 0")
	c := in.Dial()
	slow := loaded(t, in)
	value := strings.Repeat("v", fullSyncValue)
	for range 8 {
		c.Do("APPEND", "before", value)
	}
	other := askFull(t, in, true)
	other.begin()
	other.payload()
	setMany(c, awayValues, value)
	await(t, func() bool { return in.Server.StreamHolds() == 2 && streamMemory(t, c) < 6<<20 })
	other.online()
	slow.wantValues(awayValues, value)
	other.wantValues(awayValues, value)
}

// The files of the stream leave some of the disk free. When the memory is full too, the replica
// that is furthest behind is disconnected, and the log names it; the others stay.
func TestStreamLeavesRoomOnDisk(t *testing.T) {
	t.Parallel()
	const disk = 32 << 20
	in := servertest.Start(t, "repl-diskless-sync-delay 0", "repl-backlog-size 1mb", "client-output-buffer-limit replica 16mb 0 0",
		"repl-timeout 3600") // the first replica is silent until the end
	c := in.Dial()
	in.Server.LimitStreamDisk(disk, 1<<20)
	value := strings.Repeat("v", fullSyncValue)
	first := askFull(t, in, true)
	first.begin()
	first.payload()
	for i := range 24 {
		c.Do("APPEND", "before", value)
		await(t, func() bool { return in.Server.StreamOnDisk() >= int64(min(i-4, 12))*fullSyncValue }) // the files are written quickly
	}
	second := askFull(t, in, true)
	second.begin()
	second.payload()
	setMany(c, 12, value)
	await(t, func() bool {
		if taken := in.Server.StreamOnDisk(); taken > disk/2 {
			t.Fatalf("%d bytes on disk", taken)
		}
		return strings.Contains(in.Log.String(), "no room to buffer its replication lag of ")
	})
	await(t, func() bool { return in.Server.StreamHolds() == 1 })
	second.online()
	second.wantValues(12, value)
	first.online()
	await(t, func() bool {
		return strings.Contains(in.Log.String(), "The replication stream that a replica needs is no longer available")
	})
}

// The files of repl-backlog-disk-size leave the same part of the disk free: they become smaller,
// and nothing is kept for an absent replica.
func TestBacklogLeavesRoomOnDisk(t *testing.T) {
	t.Parallel()
	const disk = 16 << 20
	in := servertest.Start(t, "repl-diskless-sync-delay 0", "repl-backlog-size 1mb", "repl-backlog-disk-size 1gb")
	c := in.Dial()
	in.Server.LimitStreamDisk(disk, 64<<20)
	r := loaded(t, in)
	away := askFull(t, in, true)
	away.begin()
	away.payload()
	away.conn.Close()
	await(t, func() bool { return c.Info("connected_slaves") == "1" && in.Server.StreamHolds() == 1 })
	value := strings.Repeat("v", fullSyncValue)
	setMany(c, awayValues, value)
	r.wantValues(awayValues, value)
	await(t, func() bool { taken := in.Server.StreamOnDisk(); return taken > disk/4 && taken <= disk/2 })
	if log := in.Log.String(); strings.Contains(log, "discarding what was stored") || !strings.Contains(log, "no room to buffer") {
		t.Error(log)
	}
}

// A replica that loses the stream again and again does not get full synchronizations without end:
// the third time it stays connected and has to wait.
func TestLostStreamsAreNoLoop(t *testing.T) {
	t.Parallel()
	in := servertest.Start(t, "repl-diskless-sync-delay 0", "repl-backlog-size 1mb", "client-output-buffer-limit replica 4mb 0 0")
	c := in.Dial()
	in.Server.FailStreamDisk(server.ErrDiskFull, 1<<20)
	value := strings.Repeat("v", fullSyncValue)
	for range 2 {
		r := askFull(t, in, true)
		r.begin()
		r.payload()
		setMany(c, 12, value)
		await(t, func() bool { return in.Server.StreamHolds() == 0 })
		r.online()
		await(t, func() bool { return c.Info("connected_slaves") == "0" })
	}
	r := dialReplica(t, in, "capa eof capa psync2")
	fmt.Fprint(r.conn, "PSYNC ? -1\r\n")
	await(t, func() bool { return strings.Contains(in.Log.String(), " by 60 seconds: in the last attempts") })
	if have := c.Info("slave0"); !strings.Contains(have, "state=wait_bgsave") {
		t.Error(have)
	}
}

// A snapshot for replicas does not fill the disk either: the part without space on disk lies in
// memory, and the replica gets all of it.
func TestSnapshotOnAFullDisk(t *testing.T) {
	linuxOnly(t)
	for _, free := range []int64{0, fullSyncValue / 16} {
		in := servertest.Start(t, "repl-diskless-sync-delay 0", "rdbcompression no")
		c := in.Dial()
		value := strings.Repeat("v", fullSyncValue)
		setMany(c, 4, value)
		in.Server.LimitStreamDisk(free, 1<<20)
		for _, eof := range []bool{true, false} {
			r := askFull(t, in, eof)
			r.begin()
			payload := r.payload()
			if n := strings.Count(string(payload), value); n != 4 || checksum.CRC64(0, payload[:len(payload)-8]) != binary.LittleEndian.Uint64(payload[len(payload)-8:]) {
				t.Errorf("%d of 4 values in %d bytes, or a wrong sum", n, len(payload))
			}
			r.online()
		}
		await(t, func() bool { return spools(t) == 0 })
	}
}
