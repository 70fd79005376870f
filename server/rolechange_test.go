package server_test

import (
	"strconv"
	"testing"

	"kvorum/server/servertest"
)

// awaitLong waits until a long command is under way. On a busy machine it may have ended before the test looks.
func awaitLong(t *testing.T, in *servertest.Instance, name string) {
	t.Helper()
	c := in.Dial()
	await(t, func() bool { return in.Server.LongUnderWay() || c.Info("cmdstat_"+name) != "" })
}

// A command changes data in slices while its server becomes a replica. It must stop: its later
// changes would be in no stream, and the data would silently differ from those of the master.
func TestNoWriteGoesOnInAReplica(t *testing.T) {
	t.Parallel()
	in := servertest.Start(t)
	c, other := in.Dial(), in.Dial()
	for from := 0; from < 200_000; from += 1000 {
		row := []string{"RPUSH", "list"}
		for i := range 1000 {
			row = append(row, strconv.Itoa((from+i)*7919%100_003))
		}
		c.Do(row...)
	}
	c.Send("SORT", "list", "ALPHA", "STORE", "sorted")
	awaitLong(t, in, "sort")
	other.Want("+OK", "REPLICAOF", "127.0.0.1", "1")
	there := other.Do("EXISTS", "sorted")
	reply := c.Read()
	if now := other.Do("EXISTS", "sorted"); now != there {
		t.Errorf("the replica replied %s to EXISTS, and then %s: %s", there, now, reply.Text())
	}
}

// A promotion waits for long commands, but INFO and ROLE show it at once. Scripts and operators write as soon as they see it.
func TestServerThatShowsTheRoleMasterAcceptsWrites(t *testing.T) {
	t.Parallel()
	in := servertest.Start(t)
	reader, operator, writer := in.Dial(), in.Dial(), in.Dial()
	for from := 0; from < 200_000; from += 1000 {
		row := []string{"SADD", "set"}
		for i := range 1000 {
			row = append(row, strconv.Itoa(from+i))
		}
		reader.Do(row...)
	}
	reader.Want(":1", "COPY", "set", "copy")

	for range 10 { // the command may end before the write comes
		operator.Want("+OK", "CONFIG", "RESETSTAT")
		operator.Want("+OK", "REPLICAOF", "127.0.0.1", "1")
		reader.Send("SINTERCARD", "2", "set", "copy")
		awaitLong(t, in, "sintercard")
		operator.Send("REPLICAOF", "NO", "ONE")
		awaitInfo(t, writer, "role", "master")
		writer.Want("+OK", "SET", "x", "1")
		if read, promotion := reader.Read(), operator.Read(); read.Int != 200_000 || promotion.IsError() {
			t.Fatalf("SINTERCARD: %s; REPLICAOF NO ONE: %s", read.Text(), promotion.Text())
		}
	}
}
