package server_test

import (
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"kvorum/certs/certstest"
	"kvorum/internal/seed"
	"kvorum/internal/wait"
	"kvorum/server/servertest"
)

// What could break: a large value is written to the socket straight from the keyspace, and connections take turns with the buffers
// for large requests and replies. A client might get a changed value, another client's bytes, or a reply that had to wait.

// numbered returns a string of size bytes in which each block of a kilobyte has a tag and its offset.
func numbered(tag string, size int) string {
	var b strings.Builder
	filler := strings.Repeat(tag, 1000/len(tag))
	for b.Len() < size {
		b.WriteString(strconv.Itoa(b.Len()))
		b.WriteString(filler)
	}
	return b.String()[:size]
}

// wantValue checks that the next reply is a string, or an array of only that string.
func wantValue(t *testing.T, c *servertest.Conn, want string) {
	t.Helper()
	v := c.Read()
	if len(v.Elems) == 1 {
		v = v.Elems[0]
	}
	if string(v.Str) != want {
		t.Errorf("%d bytes %.30q differ from the %d bytes %.30q", len(v.Str), v.Str, len(want), want)
	}
}

// remoteClients opens the server's TCP port, and connects to it with the segment size of Ethernet.
func remoteClients(t *testing.T, admin *servertest.Conn, n int) (clients []*servertest.Conn) {
	t.Helper()
	port := strconv.Itoa(freePort(t))
	admin.Want("+OK", "CONFIG", "SET", "port", port)
	for range n {
		clients = append(clients, servertest.NewConn(t, servertest.DialEthernet(t, "127.0.0.1:"+port)))
	}
	return clients
}

// remoteTLSClients is remoteClients for the TLS port.
func remoteTLSClients(t *testing.T, admin *servertest.Conn, a *certstest.Authority, n int) (clients []*servertest.Conn) {
	t.Helper()
	addr := fmt.Sprint("127.0.0.1:", tlsPort(t, admin))
	for range n {
		conn := tls.Client(servertest.DialEthernet(t, addr), &tls.Config{RootCAs: a.Pool, ServerName: "127.0.0.1"})
		clients = append(clients, servertest.NewConn(t, conn))
	}
	return clients
}

func TestLargeValueStaysWholeWhileItIsSent(t *testing.T) {
	t.Parallel()
	const size = 1 << 20 // more than a socket takes
	value, other := numbered("old", size), numbered("new", size)
	end := strconv.Itoa(size - 10)
	changes := map[string][][]string{
		"set":      {{"SET", "k", other}},
		"setrange": {{"SETRANGE", "k", end, "changed"}},
		"append":   {{"APPEND", "k", other}},
		"setbit":   {{"SETBIT", "k", strconv.Itoa(8 * (size - 10)), "1"}},
		"expire":   {{"PEXPIREAT", "k", "1"}},
		"evict":    {{"CONFIG", "SET", "maxmemory", "1"}, {"EXISTS", "k"}, {"CONFIG", "SET", "maxmemory", "0"}},
		"flush":    {{"FLUSHALL", "SYNC"}, {"MEMORY", "PURGE"}},
		"move":     {{"DEBUG", "RELOAD"}},
		"compress": {{"CONFIG", "SET", "value-compression", "yes", "debug-value-compression", "yes"}, {"STRLEN", "k"}},
	}
	a := certstest.New(t)
	for name, commands := range changes {
		t.Run(name, func(t *testing.T) {
			s := startTLS(t, a, "io-threads 2", "maxmemory-policy allkeys-lru")
			c := s.Dial()
			c.Want("+OK", "SET", "k", value)
			readers := append(remoteClients(t, c, 4), remoteTLSClients(t, c, a, 1)...)
			readers[0].Send("GET", "k")
			readers[1].Send("GETRANGE", "k", "0", "-1")
			readers[2].Send("EVAL", "return redis.call('GET', KEYS[1])", "1", "k")
			readers[3].Want("+OK", "MULTI")
			readers[3].Want("+QUEUED", "GET", "k")
			readers[3].Send("EXEC")
			readers[4].Send("GET", "k")
			awaitInfo(t, c, "keyspace_hits", strconv.Itoa(len(readers)))
			for _, words := range commands {
				if reply := c.Do(words...); reply[0] == '-' {
					t.Fatalf("%s: %s", words[0], reply)
				}
				if words[0] == "EXISTS" {
					awaitInfo(t, c, "evicted_keys", "1")
				}
			}
			c.Want("+OK", "SET", "successor", other) // may get the memory of the value
			c.Send("GET", "successor")
			wantValue(t, c, other)
			for _, reader := range readers {
				wantValue(t, reader, value)
				reader.Want("+PONG", "PING")
			}
		})
	}
}

// Clients of two loops write and read values of many sizes in pipelines, and all overwrite one key in place.
func TestLargeValuesOfManyClientsDoNotMix(t *testing.T) {
	t.Parallel()
	seed := seed.Of(t)
	clients := remoteClients(t, servertest.Start(t, "io-threads 2", "bind 127.0.0.1").Dial(), 6)
	var shared []string
	for i := range clients {
		shared = append(shared, numbered(fmt.Sprint("shared", i), 300_000))
	}
	var wg sync.WaitGroup
	for i, c := range clients {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(seed, uint64(i)))
			for round := range 10 {
				var values []string
				sets, gets := command("SET", "shared", shared[i]), command("GET", "shared")
				for n := range 1 + r.IntN(3) {
					key := fmt.Sprint(i, ":", n)
					values = append(values, numbered(fmt.Sprint(key, ":", round), 8<<10<<r.IntN(8)+r.IntN(200)-100))
					sets += command("SET", key, values[n], "EX", "1000")
					gets += command("GET", key)
				}
				c.Write([]byte(sets))
				for range 1 + len(values) {
					wantValue(t, c, "OK")
				}
				c.Write([]byte(gets))
				if !slices.Contains(shared, string(c.Read().Str)) {
					t.Error("nobody has written this value of the shared key")
				}
				for _, value := range values {
					wantValue(t, c, value)
				}
			}
		})
	}
	wg.Wait()
}

func TestLargeValueCountsInStatistics(t *testing.T) {
	t.Parallel()
	c := servertest.Start(t, "commandlog-reply-larger-than 20000").Dial()
	for _, size := range []int{20_000, 1 << 20} { // the socket takes all, or a part
		c.Want("+OK", "SET", "k", numbered("v", size))
		c.Want("+OK", "COMMANDLOG", "RESET", "large-reply")
		c.Want("+OK", "CONFIG", "RESETSTAT")
		c.Str("GET", "k")
		reply := size + len(fmt.Sprintf("$%d\r\n\r\n", size))
		if have, want := c.Info("total_net_output_bytes"), strconv.Itoa(len("+OK\r\n")+reply); have != want {
			t.Errorf("total_net_output_bytes is %s, want %s", have, want)
		}
		if have, want := logged(c, "large-reply"), []string{fmt.Sprint(reply, " GET k")}; !slices.Equal(have, want) {
			t.Errorf("COMMANDLOG has %q, want %q", have, want)
		}
	}
}

func TestLargeValueIsNotSentToAMutedClient(t *testing.T) {
	t.Parallel()
	c := servertest.Start(t).Dial()
	c.Want("+OK", "SET", "k", numbered("v", 100_000))
	c.Write([]byte("CLIENT REPLY SKIP\r\nGET k\r\nCLIENT REPLY OFF\r\nGET k\r\nCLIENT REPLY ON\r\n"))
	wantValue(t, c, "OK")
}

// The reply that follows a write without a reply acknowledges that write.
func TestLargeValueWaitsForTheAOF(t *testing.T) {
	t.Parallel()
	d := newSlowDisk()
	s := servertest.StartOn(t, d, "appendonly yes")
	defer d.goOn()
	c, together, separate, value := s.Dial(), s.Dial(), s.Dial(), numbered("v", 100_000)
	c.Want("+OK", "SET", "k", value)
	d.stop()
	together.Write([]byte("CLIENT REPLY SKIP\r\nSET a 1\r\nGET k\r\n"))
	separate.Write([]byte("CLIENT REPLY SKIP\r\nSET b 1\r\n"))
	await(t, func() bool { return c.Do("DBSIZE") == ":3" })
	separate.Send("GET", "k")
	awaitInfo(t, c, "keyspace_hits", "2")
	wantNothing(t, together)
	wantNothing(t, separate)
	d.goOn()
	wantValue(t, together, value)
	wantValue(t, separate, value)
}

func TestLargeValueOverTheOutputLimitIsNotSent(t *testing.T) {
	t.Parallel()
	c := servertest.Start(t, "client-output-buffer-limit normal 50kb 0 0").Dial()
	c.Want("+OK", "SET", "k", numbered("v", 60_000))
	c.Send("GET", "k")
	c.WantClosed()
}

func TestLargeValuesOfSlowReadersStayWithinLimits(t *testing.T) {
	t.Parallel()
	for directive, field := range map[string]string{
		"client-output-buffer-limit normal 2mb 0 0": "client_output_buffer_limit_disconnections",
		"maxmemory-clients 2mb":                     "evicted_clients",
	} {
		s := servertest.Start(t, directive)
		c := s.Dial()
		c.Want(":500000", "SETRANGE", "k", "499999", "x")
		s.Dial().Write([]byte(strings.Repeat("GET k\r\n", 20)))
		awaitInfo(t, c, field, "1")
	}
}

// Clients count with what they have sent or not read, not with what they announce, and only until they disconnect.
func TestLargeValuesInTransitCountAsClientMemory(t *testing.T) {
	t.Parallel()
	const size = 3 << 20
	s := servertest.Start(t)
	c, reader, writer, announcer := s.Dial(), s.Dial(), s.Dial(), s.Dial()
	reader.Want("+OK", "CLIENT", "SETNAME", "reader")
	writer.Want("+OK", "CLIENT", "SETNAME", "writer")
	announcer.Want("+OK", "CLIENT", "SETNAME", "announcer")
	field := func(client, name string) int64 {
		return atoi(t, clientField(lineOf(c.Str("CLIENT", "LIST"), client), name))
	}
	c.Do("SETRANGE", "k", strconv.Itoa(size), "x")
	request := []byte(command("SET", "new", numbered("v", size)))
	reader.Send("GET", "k")
	writer.Write(request[:size-100])
	announcer.Write(request[:100])
	wait.For(t, "the clients' buffers count", func() bool {
		return field("reader", "tot-mem") > size/2 && field("writer", "tot-mem") > size/2 && field("announcer", "qbuf") > 0
	})
	if n := field("announcer", "tot-mem"); n > size/8 {
		t.Errorf("an announced value takes %d bytes", n)
	}
	reader.Close()
	writer.Close()
	announcer.Close()
	wait.For(t, "their memory is free", func() bool {
		return c.Info("connected_clients") == "1" && atoi(t, c.Info("mem_clients_normal")) < size/16
	})
	c.Want(":1", "DBSIZE")
}

func TestLargeValuesOfClientsInTurnShareABuffer(t *testing.T) {
	t.Parallel()
	const size = 200_000
	s := servertest.Start(t, "io-threads 1")
	for _, c := range dialAll(s, 8) {
		c.Want("+OK", "SET", "k", numbered("v", size))
	}
	free := int64(0)
	for line := range strings.Lines(s.Dial().Str("CLIENT", "LIST")) {
		free += atoi(t, clientField(line, "qbuf-free"))
	}
	if free > 2*size {
		t.Errorf("the clients keep %d bytes of empty buffers", free)
	}
}

// The cache has less room than one reply takes.
func TestLargeValueForACrowdIsKeptOnceAndEvictsNothing(t *testing.T) {
	t.Parallel()
	const size, crowd = 1 << 20, 12
	a, value := certstest.New(t), numbered("v", size)
	for _, test := range []struct {
		name, request string
		depth         int
		tls           bool
	}{
		{"GET", "GET k", 1, false},
		{"pipeline", "GET k", 2, false},
		{"TLS", "GET k", 2, true},
		{"HGET", "HGET h f", 1, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := startTLS(t, a, "io-threads 1", "maxmemory-policy allkeys-lru")
			writer := s.Dial()
			writer.Want("+OK", "SET", "k", value)
			writer.Want(":1", "HSET", "h", "f", value)
			c := replaceWriter(t, s, writer)
			c.Want("+OK", "CONFIG", "SET", "maxmemory", fmt.Sprint(usedMemory(t, c)+size/2))
			var readers []*servertest.Conn
			if test.tls {
				readers = remoteTLSClients(t, c, a, crowd)
			} else {
				readers = remoteClients(t, c, crowd)
			}
			for _, reader := range readers {
				reader.Write([]byte(strings.Repeat(test.request+"\r\n", test.depth)))
			}
			wait.For(t, "all requests are executed", func() bool {
				return atoi(t, c.Info("keyspace_hits"))+atoi(t, c.Info("keyspace_misses")) == int64(crowd*test.depth)
			})
			c.Want("+OK", "SET", "small", "v")
			c.Want(":3", "DBSIZE")
			if n := atoi(t, c.Info("mem_clients_normal")); n > crowd*size/2 {
				t.Errorf("the readers take %d bytes", n)
			}
			for _, reader := range readers[2:] {
				reader.Close()
			}
			for range test.depth {
				wantValue(t, readers[0], value)
				wantValue(t, readers[1], value)
			}
			awaitInfo(t, c, "mem_not_counted_for_evict", "0")
		})
	}
}

func TestLargeValueCountsForEachReaderInMaxMemoryClients(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, "io-threads 1", "maxmemory-clients 4mb")
	c := s.Dial()
	c.Do("SETRANGE", "k", "1500000", "x")
	for _, reader := range dialAll(s, 5) {
		reader.Send("GET", "k")
	}
	wait.For(t, "a reader is closed", func() bool { return c.Info("evicted_clients") != "0" })
}

// A value of this size is sent in parts by a long command.
func TestLargeValueDoesNotSuspendTheIdleTimeout(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, "loglevel verbose")
	c, reader := s.Dial(), s.Dial()
	c.Do("SETRANGE", "k", strconv.Itoa(9<<20), "x")
	c.Do("HELLO", "3")
	c.Do("SUBSCRIBE", "exempt-from-the-timeout")
	reader.Send("GET", "k")
	awaitInfo(t, c, "keyspace_hits", "1")
	c.Want("+OK", "CONFIG", "SET", "timeout", "1")
	wait.For(t, "the reader is closed", func() bool { return strings.Contains(s.Log.String(), "Closing idle client") })
}
