//go:build portable

package lab

import (
	"sync"
	"testing"
	"time"

	"kvorum/client"
)

// wantFsynced writes a key, sends a command that waits, and checks how many servers then have the key on disk.
func (l *Lab) wantFsynced(send client.Sender, want int64, wait ...string) {
	for _, command := range [][]string{{"INCR", "lock"}, wait} {
		if _, err := send(command...); err != nil {
			l.Errorf("%v: %v", command, err)
		}
	}
	if v, err := send("WAITAOF", "0", "0", "0"); err != nil || v.Elems[0].Int+v.Elems[1].Int != want {
		l.Errorf("after %v: %s, %v; want %d disks", wait, v.Text(), err, want)
	}
}

func TestOnlyWaitAOFStartsAnFsync(t *testing.T) {
	Run(t, func(l *Lab) {
		l.Deploy("sentinel --sync")
		master := l.masterHost().Masters()[0]
		time.Sleep(5 * time.Second) // the replicas write their first AOF
		for range 5 {
			l.wantFsynced(master.Call, 3, "WAITAOF", "1", "2", "100")
			l.wantFsynced(master.Call, 0, "WAIT", "3", "100")
			l.wantFsynced(master.Call, 1, "WAITAOF", "1", "0", "100")
		}

		// Waiters share the fsyncs of a slow disk, and its server stays the master.
		master.Host.disk.slowNs.Store(int64(3 * time.Second))
		var clients sync.WaitGroup
		for range 20 {
			time.Sleep(50 * time.Millisecond)
			clients.Go(func() {
				conn, err := master.Host.localAdmin().Dial(l.T.Context(), master.String())
				if err != nil {
					l.Errorf("%v", err)
					return
				}
				defer conn.Close()
				conn.SetTimeout(time.Minute)
				_, errWrite := conn.Call("INCR", "lock")
				if v, err := conn.Call("WAITAOF", "1", "2", "20000"); errWrite != nil || err != nil || v.Elems[0].Int != 1 {
					l.Errorf("on a slow disk: %v, %s, %v", errWrite, v.Text(), err)
				}
			})
		}
		clients.Wait()
		master.Host.disk.slowNs.Store(0)
		if !master.IsMaster() {
			l.Errorf("%s was replaced", master)
		}
	})
}

// WAIT does not block inside a transaction, and leaves nothing that would answer the client's next blocking command.
func TestWaitInATransactionDoesNotEndALaterWait(t *testing.T) {
	Run(t, func(l *Lab) {
		l.Deploy("sentinel --async --no-tls")
		master := l.masterHost().Masters()[0]
		for _, command := range []string{"SET key value", "MULTI", "WAIT 3 0", "EXEC"} {
			master.ask(command)
		}
		if reply := master.Must("BLPOP", "jobs", "1"); !reply.Null {
			l.Errorf("BLPOP has got %s", reply.Text())
		}
	})
}
