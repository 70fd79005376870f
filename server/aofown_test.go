package server_test

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"kvorum/internal/seed"
	"kvorum/resp"
	"kvorum/server/servertest"
)

// If clients of a writable replica change keys that the master changes too, the replica's AOF has
// all changes in the order in which they happened: the AOF gives the data of the replica. Lists
// show every change that is out of order.
func TestOwnWritesOfReplicaAreInItsAOF(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"always", "everysec"} {
		t.Run(policy, func(t *testing.T) {
			seed := seed.Of(t)
			m := newScripted(t)
			s := servertest.Start(t, "replicaof 127.0.0.1 "+m.port(), "replica-read-only no", "appendonly yes", "appendfsync "+policy, "io-threads 3", "auto-aof-rewrite-percentage 0")
			m.giveAll(0)
			admin := s.Dial()
			await(t, func() bool { return admin.Info("master_link_status") == "up" })
			awaitRewrite(t, admin)
			var all sync.WaitGroup
			const rounds = 400
			for client := range 3 {
				c, rng := s.Dial(), rand.New(rand.NewPCG(seed, uint64(client)))
				all.Go(func() {
					for i := range rounds {
						own := fmt.Sprintf("own-%d-%d", client, i)
						switch key := "l" + strconv.Itoa(rng.IntN(3)); rng.IntN(8) {
						case 0:
							c.Do("SELECT", strconv.Itoa(rng.IntN(2)))
						case 1:
							c.Do("LPOP", key)
						case 2:
							c.Do("MULTI")
							c.Do("RPUSH", key, own)
							c.Do("SELECT", strconv.Itoa(rng.IntN(2)))
							c.Do("RPUSH", key, own)
							c.Do("EXEC")
						case 3:
							c.Do("BLPOP", key, "0.001")
						default:
							c.Do("RPUSH", key, own)
						}
					}
				})
			}
			stream := []byte(nil)
			rng := rand.New(rand.NewPCG(seed, 99))
			for i := range 4 * rounds {
				key, of := "l"+strconv.Itoa(rng.IntN(3)), "master-"+strconv.Itoa(i)
				switch rng.IntN(8) {
				case 0:
					stream = resp.AppendCommandStrings(stream, "SELECT", strconv.Itoa(rng.IntN(2)))
				case 1:
					stream = resp.AppendCommandStrings(stream, "MULTI")
					stream = resp.AppendCommandStrings(stream, "SELECT", strconv.Itoa(rng.IntN(2)))
					stream = resp.AppendCommandStrings(stream, "RPUSH", key, of)
					stream = resp.AppendCommandStrings(stream, "EXEC")
				default:
					stream = resp.AppendCommandStrings(stream, "RPUSH", key, of)
				}
				if i%50 == 0 {
					fmt.Fprintf(m.conn, "%s", stream)
					stream = stream[:0]
				}
				if i == 2*rounds {
					admin.Want("+Background append only file rewriting started", "BGREWRITEAOF")
				}
			}
			fmt.Fprintf(m.conn, "%s", resp.AppendCommandStrings(stream, "SET", "last", "1"))
			all.Wait()
			await(t, func() bool {
				for db := range 2 {
					admin.Want("+OK", "SELECT", strconv.Itoa(db))
					if admin.Do("EXISTS", "last") == ":1" {
						return true
					}
				}
				return false
			})
			awaitRewrite(t, admin)
			digest := admin.Do("DEBUG", "DIGEST")
			admin.Want("+OK", "DEBUG", "LOADAOF")
			admin.Want(digest, "DEBUG", "DIGEST")
		})
	}
}

// The AOF has the deletion of keys that a client of the replica has made volatile and that have
// expired. The data survive promotion and restart; the stream of the master continues in its own
// database.
func TestOwnKeysOfReplicaAfterPromotion(t *testing.T) {
	t.Parallel()
	m := newScripted(t)
	dir := shortDir(t)
	args := []string{"--appendonly", "yes", "--appendfsync", "always", "--replica-read-only", "no", "--save", ""}
	p := launch(t, dir, append(args, "--replicaof", "127.0.0.1 "+m.port())...)
	c := dial(t, dir)
	m.giveAll(0)
	await(t, func() bool { return c.Info("master_link_status") == "up" })
	awaitRewrite(t, c)
	fmt.Fprintf(m.conn, "%s", resp.AppendCommandStrings(resp.AppendCommandStrings(nil, "SELECT", "1"), "SET", "a", "1"))
	await(t, func() bool { return strings.Contains(c.Str("INFO", "keyspace"), "db1:keys=1") })
	c.Want("+OK", "SET", "own", "1")
	c.Want("+OK", "SET", "short", "1", "PX", "1")
	fmt.Fprintf(m.conn, "%s", resp.AppendCommandStrings(nil, "SET", "b", "1"))
	await(t, func() bool { return strings.Contains(c.Str("INFO", "keyspace"), "db1:keys=2") })
	await(t, func() bool { return strings.Contains(c.Str("INFO", "keyspace"), "db0:keys=1") })
	c.Want("+OK", "REPLICAOF", "NO", "ONE")
	c.Want("+OK", "SET", "later", "1")
	digest := c.Do("DEBUG", "DIGEST")
	p.signal(t, syscall.SIGKILL)
	<-p.done
	p = launch(t, dir, args...)
	c = dial(t, dir)
	c.Want(digest, "DEBUG", "DIGEST")
	p.signal(t, syscall.SIGTERM)
	p.exit(t)
}
