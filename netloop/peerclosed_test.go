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
