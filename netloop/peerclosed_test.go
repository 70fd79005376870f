package netloop

import "testing"

func TestPeerClosedBehindUnreadInput(t *testing.T) {
	for _, network := range []string{"tcp", "unix", "tls"} {
		t.Run(network, func(t *testing.T) {
			h := &script{serve: func(_ *Loop, c *Conn, _ []byte) (int, int) {
				c.KeepOpen(true)
				c.Park()
				return 0, 0
			}}
			s := start(t, Config{}, h)
			client := dial(t, listen(t, s, network))
			write(t, client, []byte("served"))
			c := theConn(t, s.Loops()[0])
			awaitOn(t, c.Loop(), "the first request", func() bool { return h.served.Load() == 1 })
			write(t, client, []byte("unread"))
			on(t, c.Loop(), func() {
				if c.PeerClosed() {
					t.Error("input counts as the end of the stream")
				}
			})
			client.Close()
			awaitOn(t, c.Loop(), "the end of the stream", c.PeerClosed)
		})
	}
}

// Each request pauses the connection before it is served, so the second one finds the stream ended already.
func TestParkAtEndKeepsTheInputOfAPausedConnection(t *testing.T) {
	for _, network := range []string{"tcp", "unix", "tls"} {
		t.Run(network, func(t *testing.T) {
			h := &script{}
			waited := false
			h.serve = func(l *Loop, c *Conn, in []byte) (int, int) {
				waited = !waited
				if waited {
					c.Pause()
					return 0, 0
				}
				l.Out = append(l.Out, in[0])
				return 1, Again
			}
			s := start(t, Config{ParkAtEnd: func(c *Conn) bool { return c.InputBuffered() > 0 }}, h)
			client := dial(t, listen(t, s, network))
			write(t, client, []byte("12"))
			if err := client.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
				t.Fatal(err)
			}
			c := theConn(t, s.Loops()[0])
			for _, reply := range []string{"1", "2"} {
				awaitOn(t, c.Loop(), "the connection is parked", func() bool { return c.flags&flagParked != 0 })
				on(t, c.Loop(), c.Resume)
				expect(t, client, []byte(reply))
			}
			expectEnd(t, client)
		})
	}
}
