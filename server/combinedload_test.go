package server_test

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/internal/seed"
	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/server/servertest"
)

// Many features at once, because errors may arise where they meet: long commands that pin keys,
// fields that expire, client-side caching, keyspace events and replication. Clients use all of
// them on a master and its replica. In the end both have the same data and sound memory, and no
// client has a wrong value in its cache.

// startPair starts a master and a replica that has all its data.
func startPair(t *testing.T, lines ...string) (master, replica *servertest.Instance) {
	port := strconv.Itoa(freePort(t))
	master = servertest.Start(t, append(lines, "bind 127.0.0.1", "port "+port, "repl-diskless-sync-delay 0")...)
	replica = servertest.Start(t, append(lines, "replicaof 127.0.0.1 "+port)...)
	c := replica.Dial()
	await(t, func() bool { return c.Info("master_link_status") == "up" })
	return master, replica
}

const (
	smallHashes = 8
	bigFields   = 6000
	fieldsLive  = 100 * time.Millisecond // longest time to live of a field
)

// togetherWrite makes one random change.
func togetherWrite(r *rand.Rand, do func(words ...string)) {
	n := func(max int) string { return strconv.Itoa(r.IntN(max)) }
	small, other := "t"+n(smallHashes), "t"+n(smallHashes)
	switch r.IntN(20) {
	case 0, 1:
		do("HSET", small, "a", n(9), "b", n(9), "f"+n(40), n(100))
		do("HPEXPIRE", small, n(30), "FIELDS", "2", "a", "f"+n(40))
	case 2:
		do("HSET", "big", "f"+n(bigFields), n(1000))
		do("HPEXPIRE", "big", n(60), "FIELDS", "1", "f"+n(bigFields))
	case 3:
		do("HDEL", "big", "f"+n(bigFields))
		do("HPERSIST", "big", "FIELDS", "1", "f"+n(bigFields))
	case 4:
		do("RENAME", small, other)
	case 5:
		do("COPY", small, other, "REPLACE")
	case 6:
		do("MULTI")
		do("SORT", "ids", "BY", "t*->a", "GET", "t*->b", "STORE", "sorted")
		do("HPEXPIRE", small, n(20), "FIELDS", "1", "b")
		do("EXEC")
	case 7:
		do("DEL", small)
	case 8:
		do("HGETALL", "big")
	case 9:
		do("HSET", "big", "f"+n(bigFields), strings.Repeat("v", 1+r.IntN(100)))
	case 10:
		do("SUNIONSTORE", "union", "set", "ids")
	case 11:
		do("COPY", "big", "twin", "REPLACE")
	case 12:
		do("RENAME", "twin", "big")
	case 14:
		row := []string{"ZADD", "board"}
		for range 100 {
			row = append(row, n(1000), "m"+n(9000))
		}
		do(row...)
		do("RPUSH", "queue", n(9), n(9), n(9), n(9), "value "+n(9), "value "+n(100))
	case 15:
		first := r.IntN(200)
		do("ZREMRANGEBYRANK", "board", strconv.Itoa(first), strconv.Itoa(first+r.IntN(2000)))
		do("COPY", "board", "boards", "REPLACE")
	case 16:
		do("LREM", "queue", strconv.Itoa(r.IntN(40)-20), n(9))
		do("LINSERT", "queue", "AFTER", "value "+n(100), "value "+n(100))
		do("SORT", "queue", "ALPHA", "STORE", "sorted")
	case 13:
		if r.IntN(30) == 0 {
			do("FLUSHALL")
			togetherFill(do)
		}
	default:
		do("HGETALL", small)
	}
}

func togetherFill(do func(words ...string)) {
	for from := 0; from < bigFields; from += 1000 {
		row, members := []string{"HSET", "big"}, []string{"SADD", "set"}
		for i := from; i < from+1000; i++ {
			row = append(row, "f"+strconv.Itoa(i), "value")
			members = append(members, "m"+strconv.Itoa(i))
		}
		do(row...)
		do(members...)
	}
	do("SADD", "ids", "0", "1", "2", "3", "4", "5", "6", "7")
}

// copier caches small hashes, and keeps what it has read until the server says that it has
// changed.
type copier struct {
	*servertest.Conn
	cache         map[string]string
	invalidations int
}

func (c *copier) do(words ...string) resp.Value {
	c.Send(words...)
	for {
		v := c.Read()
		if v.Type != '>' {
			return v
		}
		c.invalidations++
		keys := v.Elems[len(v.Elems)-1]
		if keys.Null {
			clear(c.cache)
		}
		for _, key := range keys.Elems {
			delete(c.cache, string(key.Str))
		}
	}
}

func newCopier(in *servertest.Instance) *copier {
	c := &copier{Conn: in.Dial(), cache: make(map[string]string)}
	c.Do("HELLO", "3")
	c.Do("CLIENT", "TRACKING", "ON")
	return c
}

func (c *copier) read(key string) string {
	v := c.do("HGETALL", key)
	c.cache[key] = v.Text()
	return v.Text()
}

// check compares the cache with the data, when nothing changes any more.
func (c *copier) check(t *testing.T, master *servertest.Conn) {
	c.do("PING")
	for key, was := range c.cache {
		if v := c.read(key); v != was {
			t.Errorf("%s is cached as %s, and is %s (on the master %s)", key, was, v, master.Do("HGETALL", key))
		}
	}
	before := c.invalidations
	c.read("last")
	master.Do("HSET", "last", "f", "v")
	await(t, func() bool { c.do("PING"); return c.invalidations > before })
	master.Do("DEL", "last")
}

// listen counts the keyspace events that a server publishes.
func listen(in *servertest.Instance) (count func(event string) int) {
	c := in.Dial()
	c.Do("PSUBSCRIBE", "__keyevent@0__:*")
	var mu sync.Mutex
	seen := make(map[string]int)
	go func() {
		for {
			v, err := c.TryRead()
			if err != nil {
				return
			}
			mu.Lock()
			seen[strings.TrimPrefix(string(v.Elems[2].Str), "__keyevent@0__:")]++
			mu.Unlock()
		}
	}()
	return func(event string) int {
		mu.Lock()
		defer mu.Unlock()
		return seen[event]
	}
}

// reportDifferences reports keys that differ between a replica and its master.
func reportDifferences(t *testing.T, master, replica *servertest.Conn) {
	t.Errorf("offsets %s and %s", master.Info("master_repl_offset"), replica.Info("master_repl_offset"))
	for _, key := range []string{"big", "twin", "set", "ids", "union", "sorted", "board", "boards", "queue", "t0", "t1", "t2", "t3", "t4", "t5", "t6", "t7"} {
		if a, b := master.Do("DEBUG", "DIGEST-VALUE", key), replica.Do("DEBUG", "DIGEST-VALUE", key); a != b {
			a, b = master.Do("HGETALL", key), replica.Do("HGETALL", key)
			t.Errorf("%s is\n%.500s\non the replica\n%.500s", key, a, b)
		}
	}
}

// awaitSame waits until a replica has the data of its master.
func awaitSame(t *testing.T, first, other *servertest.Conn) {
	wait.For(t, "that the replica has the data of its master", func() bool {
		digest := first.Do("DEBUG", "DIGEST")
		return digest == other.Do("DEBUG", "DIGEST") && digest == first.Do("DEBUG", "DIGEST") &&
			other.Info("master_repl_offset") == first.Info("master_repl_offset")
	}, func() { reportDifferences(t, first, other) })
}

func TestPartsTogether(t *testing.T) {
	t.Parallel()
	length := 1500 * time.Millisecond
	if testing.Short() {
		length = 600 * time.Millisecond
	}
	seed := seed.Of(t)
	master, replica := startPair(t, "io-threads 3", "notify-keyspace-events KEA")
	first := master.Dial()
	for _, in := range []*servertest.Instance{master, replica} {
		in.Dial().Want("+OK", "DEBUG", "LONG-FROM", "200")
	}
	togetherFill(func(words ...string) { first.Do(words...) })
	events := map[string]func(string) int{"master": listen(master), "replica": listen(replica)}
	stop := make(chan struct{})
	var all sync.WaitGroup
	var clients uint64
	run := func(step func(r *rand.Rand)) {
		clients++
		r := rand.New(rand.NewPCG(seed, clients))
		all.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
					step(r)
				}
			}
		})
	}
	for range 3 {
		c := master.Dial()
		run(func(r *rand.Rand) { togetherWrite(r, func(words ...string) { c.Do(words...) }) })
	}
	dump := master.Dial()
	saver := master.Dial()
	// The pause makes snapshots come and go while the other clients write.
	run(func(*rand.Rand) { saver.Do("BGSAVE"); time.Sleep(fieldsLive) })
	run(func(r *rand.Rand) {
		key := "t" + strconv.Itoa(r.IntN(smallHashes))
		dump.Send("DUMP", key)
		if v := dump.Read(); !v.Null {
			dump.Want("+OK", "RESTORE", "t"+strconv.Itoa(r.IntN(smallHashes)), "0", string(v.Str), "REPLACE")
		}
	})
	var copiers []*copier
	for _, in := range []*servertest.Instance{master, replica, replica} {
		c := newCopier(in)
		copiers = append(copiers, c)
		run(func(r *rand.Rand) { c.read("t" + strconv.Itoa(r.IntN(smallHashes))) })
		long := in.Dial()
		run(func(*rand.Rand) { long.Do("HGETALL", "big"); long.Do("SMEMBERS", "set") })
	}
	time.Sleep(length) // the duration of the test; nothing waits for it
	close(stop)
	all.Wait()

	time.Sleep(fieldsLive) // all volatile fields have expired by then
	other := replica.Dial()
	awaitSame(t, first, other)
	for _, c := range copiers {
		c.check(t, first)
	}
	first.Do("HSET", "x", "f", "1", "g", "2", "h", "3")
	first.Do("HPEXPIRE", "x", "1", "FIELDS", "1", "f")
	first.Do("HDEL", "x", "g")
	for _, event := range []string{"hexpired", "hexpire", "hdel", "hset"} {
		for name, count := range events {
			if name == "master" || event != "hexpired" { // a replica gets HDEL from its master instead
				await(t, func() bool { return count(event) > 0 })
			}
		}
	}
	first.Want("+OK", "DEBUG", "MEMCHECK")
	other.Want("+OK", "DEBUG", "MEMCHECK")
}
