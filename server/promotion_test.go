package server_test

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/server/servertest"
)

// A master sends all its data, freezes, and its replica is promoted. The loaded data must be in
// use then: not the data that the replica had before the synchronization, and no memory may be
// lost.
func TestPromotionKeepsWhatIsLoaded(t *testing.T) {
	donor := servertest.Start(t, "repl-diskless-sync-delay 0")
	donor.Dial().Want("+OK", "SET", "key", "of the master")
	taker := askFull(t, donor, false)
	taker.begin()
	payload := taker.payload()

	for _, event := range []string{"REPLICAOF NO ONE", "REPLICAOF 127.0.0.1 1", "SHUTDOWN"} {
		t.Run(event, func(t *testing.T) {
			in := servertest.Start(t, "repl-diskless-sync-delay 0", "shutdown-timeout 0")
			c := in.Dial()
			askFull(t, in, false) // makes the server record its stream
			c.Want("+OK", "SET", "old", "data")
			m := newScripted(t)
			c.Want("+OK", "REPLICAOF", "127.0.0.1", m.port())
			m.shakeHands()
			m.answer("PSYNC ", fmt.Sprintf("+FULLRESYNC %s 1000\r\n$%d\r\n%s", masterReplID, len(payload), payload))
			m.accept() // the replica asks which changes the master does not have, and never gets an answer
			if log := in.Log.String(); !strings.Contains(log, "Done loading RDB") {
				t.Fatal(log)
			}
			if files := divergedFiles(t, in); len(files) > 0 {
				t.Errorf("before anything is replaced there is %v", files)
			}
			if event == "SHUTDOWN" {
				c.Send("SHUTDOWN", "NOSAVE")
				in.AwaitEnd() // the cleanup of the test then looks for lost memory
				if files := divergedFiles(t, in); len(files) > 0 {
					t.Errorf("nothing was replaced, and there is %v", files)
				}
				return
			}
			c.Want("+OK", strings.Fields(event)...)
			if have := c.Do("GET", "key") + c.Do("DBSIZE"); have != `"of the master":1` {
				t.Errorf("the data are %q\n%s", have, in.Log)
			}
			if id, to := c.Info("master_replid2"), c.Info("second_repl_offset"); event == "REPLICAOF NO ONE" && (id != masterReplID || to != "1001") {
				t.Errorf("the history goes on from %s up to %s", id, to)
			}
			c.Want("+OK", "DEBUG", "MEMCHECK")
			if files := divergedFiles(t, in); len(files) != 1 {
				t.Errorf("the replaced changes are in %v", files)
			}
		})
	}
}
