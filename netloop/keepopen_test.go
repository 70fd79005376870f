package netloop

import (
	"net"
	"path/filepath"
	"testing"
	"time"
)

// A client that has only shut down its sending side gets a reply that is made later, while other requests are still
// read, and the connection ends behind the reply.
func TestKeptOpenAfterTheEndOfTheStream(t *testing.T) {
	for _, network := range []string{"tcp", "unix", "tls"} {
		t.Run(network, func(t *testing.T) {
			h := &script{serve: func(_ *Loop, c *Conn, in []byte) (int, int) {
				c.KeepOpen(true)
				return len(in), 0
			}}
			s := start(t, Config{}, h)
			client := dial(t, listen(t, s, network))
			write(t, client, []byte("1"))
			c := theConn(t, s.Loops()[0])
			awaitOn(t, c.Loop(), "the first request", func() bool { return h.served.Load() == 1 })
			write(t, client, []byte("2"))
			awaitOn(t, c.Loop(), "the second request", func() bool { return h.served.Load() == 2 })
			if err := client.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
				t.Fatal(err)
			}
			awaitOn(t, c.Loop(), "the end of the stream", func() bool { return c.flags&flagEnded != 0 })
			on(t, c.Loop(), func() {
				c.Reply([]byte("late"))
				c.KeepOpen(false)
			})
			expect(t, client, []byte("late"))
			expectEnd(t, client)
		})
	}
}

// Without a reply that is to come, the end of the stream closes the connection as before.
func TestNotKeptOpenAnyLonger(t *testing.T) {
	s := start(t, Config{}, &script{serve: func(_ *Loop, c *Conn, in []byte) (int, int) {
		c.KeepOpen(true)
		c.Send(in)
		c.KeepOpen(false)
		return len(in), 0
	}})
	client := dial(t, listen(t, s, "tcp"))
	write(t, client, []byte("1"))
	expect(t, client, []byte("1"))
	if err := client.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	expectEnd(t, client)
}

// A client that has shut down its sending side gets all of a reply that it reads slowly.
func TestSlowReaderAfterTheEndOfTheStream(t *testing.T) {
	reply := pattern(1, 20_000_000)
	s := start(t, Config{}, &script{serve: func(_ *Loop, c *Conn, in []byte) (int, int) {
		c.KeepOpen(true)
		c.Send(reply)
		c.KeepOpen(false)
		return len(in), 0
	}})
	client := dial(t, listen(t, s, "tcp"))
	write(t, client, []byte("1"))
	c := theConn(t, s.Loops()[0])
	awaitOn(t, c.Loop(), "output that waits", func() bool { return c.PendingOut() > 0 })
	if err := client.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	awaitOn(t, c.Loop(), "the end of the stream", c.Closing)
	expect(t, client, reply)
	expectEnd(t, client)
}

// Connections find the data of their listener, and outgoing ones may go through a Unix socket.
func TestAdoptedUnixConnection(t *testing.T) {
	data := make(chan any, 1)
	s := start(t, Config{}, &script{open: func(_ *Loop, c *Conn) bool { data <- c.Data; return true }})
	ln, err := s.ListenWith(ListenOptions{Network: "tcp", Addr: "127.0.0.1:0", Data: "pool"})
	if err != nil {
		t.Fatal(err)
	}
	dial(t, ln)
	if got := <-data; got != "pool" {
		t.Errorf("Open found %v", got)
	}
	path := filepath.Join(t.TempDir(), "s")
	peer, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	near, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	far, err := peer.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	if err := far.SetDeadline(time.Now().Add(testTimeout)); err != nil {
		t.Fatal(err)
	}
	if err := s.Adopt(near, "link"); err != nil {
		t.Fatal(err)
	}
	if got := <-data; got != "link" {
		t.Errorf("Open found %v", got)
	}
	request := frame(pattern(1, 300_000))
	go far.Write(request) // expect finds out if it fails
	expect(t, far, request)
}

// With ServeAll, requests that take several rounds are served although the client has closed and their replies cannot be written.
func TestServeAllOutlastsTheClient(t *testing.T) {
	for _, network := range []string{"tcp", "unix", "tls"} {
		t.Run(network, func(t *testing.T) {
			h := &script{serve: func(_ *Loop, c *Conn, _ []byte) (int, int) {
				c.ServeAll()
				c.Park()
				return 1, 0
			}}
			s := start(t, Config{}, h)
			client := dial(t, listen(t, s, network))
			const requests = 8
			write(t, client, pattern(1, requests))
			c := theConn(t, s.Loops()[0])
			awaitOn(t, c.Loop(), "the first request", func() bool { return h.served.Load() == 1 })
			if err := client.Close(); err != nil {
				t.Fatal(err)
			}
			for i := 1; i < requests; i++ {
				on(t, c.Loop(), func() { []func([]byte){c.Send, c.SendNow, c.Reply}[i%3]([]byte("reply")) })
				awaitOn(t, c.Loop(), "the write of the reply", func() bool { return c.PendingOut() == 0 })
				on(t, c.Loop(), c.Resume)
				awaitOn(t, c.Loop(), "the next request", func() bool { return int(h.served.Load()) == i+1 })
			}
			on(t, c.Loop(), c.Resume)
			awaitOn(t, c.Loop(), "the end of the connection", c.Closing)
		})
	}
}
