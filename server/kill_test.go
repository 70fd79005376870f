package server_test

import (
	"bytes"
	"sync"
	"testing"

	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/server/servertest"
)

// execAll runs a transaction and returns the reply to its last command.
func execAll(c *servertest.Conn, commands ...[]string) resp.Value {
	c.Want("+OK", "MULTI")
	for _, words := range commands {
		c.Want("+QUEUED", words...)
	}
	return call(c, "EXEC").Elems[len(commands)-1]
}

func TestClientsKilledInATransactionWriteNothingAfterIt(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, "io-threads 4")
	admin := s.Dial()
	for _, write := range [][]string{{"INCR", "n"}, {"EVAL", "return redis.call('INCR', 'n')", "0"}} {
		for range 10 {
			var started, ended sync.WaitGroup
			for range 4 {
				const depth = 20
				writer, requests := s.Dial(), bytes.Repeat(resp.AppendCommandStrings(nil, write...), depth)
				writer.Want("+PONG", "PING")
				started.Add(1)
				ended.Go(func() {
					running := sync.OnceFunc(started.Done)
					defer running()
					for {
						_, err := writer.Conn.Write(requests)
						for i := 0; i < depth && err == nil; i++ {
							_, err = writer.TryRead()
						}
						if err != nil {
							return
						}
						running()
					}
				})
			}
			started.Wait()
			seen := execAll(admin, []string{"CLIENT", "KILL", "TYPE", "normal"}, []string{"GET", "n"})
			ended.Wait()
			if now := admin.Str("GET", "n"); now != string(seen.Str) {
				t.Fatalf("%s: the transaction has read %s, and afterwards the value is %s", write[0], seen.Str, now)
			}
		}
	}
}

func TestBlockedClientKilledInATransactionPopsNothing(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, "io-threads 4")
	admin, victim, spared := s.Dial(), s.Dial(), s.Dial()
	victim.Want("+OK", "CLIENT", "SETNAME", "victim")
	victim.Send("BLPOP", "list", "0")
	wait.For(t, "that the victim is blocked", func() bool { return admin.Info("blocked_clients") == "1" })
	spared.Send("BLPOP", "list", "0")
	wait.For(t, "that both are blocked", func() bool { return admin.Info("blocked_clients") == "2" })
	execAll(admin, []string{"CLIENT", "KILL", "NAME", "victim"}, []string{"RPUSH", "list", "a", "b"})
	admin.Want(":1", "LLEN", "list")
	victim.WantClosed()
	if popped := spared.Read(); string(popped.Elems[1].Str) != "a" {
		t.Errorf("the other client has got %s", popped.Text())
	}
}
