package driver

import (
	"io"
	"net"
	"time"
)

// serveMaster relays between a reversed connection and a client connection of this server, until either ends.
func (l *masterConn) serveMaster() error {
	if err := l.conn.SetWriteDeadline(time.Time{}); err != nil { // the machine decides when the master has been silent for too long
		return err
	}
	host, _, _ := net.SplitHostPort(l.conn.RemoteAddr().String()) // it is only displayed
	server, err := l.d.node.AdmitMaster(host)
	if err != nil {
		return err
	}

	sent := make(chan struct{})
	go func() {
		defer close(sent)
		_, _ = io.Copy(activeWriter{l.conn, l}, server) // whatever ends it, the link ends
		l.conn.Close()
	}()
	_, _ = io.Copy(activeWriter{server, l}, l.in)
	server.Close()
	l.conn.Close()
	<-sent
	return io.EOF
}

// activeWriter counts each write as a sign of life of the link.
type activeWriter struct {
	to io.Writer
	l  *masterConn
}

func (w activeWriter) Write(p []byte) (int, error) {
	w.l.heard()
	return w.to.Write(p)
}
