package server_test

import (
	"strconv"
	"testing"

	"kvorum/server/servertest"
)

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
	await(t, in.Server.LongUnderWay)
	other.Want("+OK", "REPLICAOF", "127.0.0.1", "1")
	there := other.Do("EXISTS", "sorted")
	reply := c.Read()
	if now := other.Do("EXISTS", "sorted"); now != there {
		t.Errorf("the replica replied %s to EXISTS, and then %s: %s", there, now, reply.Text())
	}
}
