package cluster

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"syscall"
	"time"

	"kvorum/base/logx"
	"kvorum/client"
	"kvorum/client/resolve"
	"kvorum/netloop/sock"
	"kvorum/nodes/probe"
	rules "kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
)

const (
	dialTimeout = 5 * time.Second
	acceptPause = 100 * time.Millisecond // after a connection that could not be accepted, as the system is short of something
	bufferKept  = 64 << 10               // bytes of a receive buffer that are kept for the next packet
)

// busConn is a connection of the machine, or one that is being made. The mutex of the Driver guards its
// fields.
type busConn struct {
	id     rules.LinkID
	conn   net.Conn      // nil until the connection is open
	cancel func()        // gives up making the connection
	queue  [][]byte      // packets that nobody has begun to write
	queued int64         // bytes in queue, and those that are being written
	more   chan struct{} // wakes the writer; nil until one is needed
	gone   bool          // the machine must hear nothing more of this link
}

// close ends a connection.
func (l *busConn) close() {
	if l.gone {
		return
	}
	l.gone = true
	if l.more != nil {
		close(l.more)
	}
	if l.cancel != nil {
		l.cancel()
	}
	if l.conn != nil {
		_ = l.conn.Close() // whoever reads or writes notices
	}
}

// dial makes a connection beside everything else.
func (w world) dial(to rules.Dial) {
	ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
	l := &busConn{id: to.Link, cancel: cancel}
	w.links[to.Link] = l
	w.start(func() {
		defer cancel()
		source := ""
		if w.o.Source != nil {
			source = w.o.Source()
		}
		conn, err := client.DialOn(ctx, w.o.Resolver, resolve.Options{KeepAlive: -1}, source, client.Address(to.IP, to.Port), func(error) {})
		conn = sock.Raw(conn)
		if err == nil && w.o.Encrypt != nil {
			conn, err = w.o.Encrypt(ctx, conn, to.IP)
		}
		if err != nil {
			w.down(l, err)
			return
		}
		w.serve(l, conn, func(local, remote string) rules.Event {
			return rules.LinkUp{Link: l.id, Local: local, Remote: remote}
		})
	})
}

// checkDelivery is a goroutine that carries out a CheckDelivery.
func (d *Driver) checkDelivery(c rules.CheckDelivery) {
	d.mu.Lock()
	defer d.mu.Unlock()
	checked := rules.DeliveryChecked{Node: c.Node}
	if l := d.links[c.Link]; l != nil && l.conn != nil {
		checked.Delivery = probe.Delivery(sock.AcksOf(l.conn))
	}
	if !d.ended {
		d.core.Step(d.o.NowMs(), checked)
	}
}

// probe is a goroutine that carries out a Probe.
func (d *Driver) probe(p rules.Probe) {
	result, ok := d.prober.Probe(p.IP, p.Port)
	d.mu.Lock()
	defer d.mu.Unlock()
	if ok && !d.ended {
		d.core.Step(d.o.NowMs(), rules.Probed{Node: p.Node, Result: result})
	}
}

// accept takes the connections of other nodes.
func (d *Driver) accept(from net.Listener) {
	for {
		conn, err := from.Accept()
		d.mu.Lock()
		if d.ended {
			d.mu.Unlock()
			if err == nil {
				_ = conn.Close()
			}
			return
		}
		if err != nil {
			d.mu.Unlock()
			time.Sleep(acceptPause)
			continue
		}
		d.accepted++
		l := &busConn{id: d.accepted | rules.Inbound}
		d.links[l.id] = l
		d.mu.Unlock()
		if tcp, ok := conn.(*net.TCPConn); ok && d.o.KeepAlive != nil {
			if period := d.o.KeepAlive(); period > 0 {
				_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: period, Interval: max(period/3, time.Second), Count: 3})
			}
		}
		d.o.Log.Verbosef("Accepting cluster node connection from %s", conn.RemoteAddr())
		d.start(func() {
			conn := sock.Raw(conn)
			if d.o.EncryptAccepted != nil {
				ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
				defer cancel()
				var err error
				if conn, err = d.o.EncryptAccepted(ctx, conn); err != nil {
					d.down(l, err)
					return
				}
			}
			d.serve(l, conn, func(local, remote string) rules.Event {
				return rules.Accepted{Link: l.id, Local: local, Remote: remote}
			})
		})
	}
}

// serve gives the packets of an open connection to the machine until the connection ends.
func (d *Driver) serve(l *busConn, conn net.Conn, opened func(local, remote string) rules.Event) {
	d.mu.Lock()
	if l.gone || d.ended {
		d.mu.Unlock()
		_ = conn.Close()
		return
	}
	l.conn = conn
	d.core.Step(d.o.NowMs(), opened(hostOf(conn.LocalAddr()), hostOf(conn.RemoteAddr())))
	d.mu.Unlock()
	d.down(l, d.read(l))
}

// hostOf returns the IP address in a, as packets contain it.
func hostOf(a net.Addr) string {
	tcp, ok := a.(*net.TCPAddr)
	if !ok {
		return ""
	}
	return tcp.AddrPort().Addr().Unmap().WithZone("").String()
}

// read gives packets to the machine until the connection ends, and returns why it has.
func (d *Driver) read(l *busConn) error {
	var b []byte
	received := rules.Received{Link: l.id}
	for {
		var err error
		if b, err = d.readPacket(l.conn, b); err != nil {
			return err
		}
		received.Packet = b
		d.mu.Lock()
		if l.gone {
			d.mu.Unlock()
			return net.ErrClosed
		}
		d.core.Step(d.o.NowMs(), &received)
		d.mu.Unlock()
	}
}

// readPacket reads the next packet, into the memory of the previous one if that has a useful size. The buffer grows with the
// bytes that arrive, not with the length that the packet announces.
func (d *Driver) readPacket(conn net.Conn, previous []byte) ([]byte, error) {
	b, err := readUpTo(conn, previous[:0], bus.PrefixLen)
	if err != nil {
		return nil, err
	}
	size, refusal := bus.Len(b)
	if cap(b) > bufferKept && size <= bufferKept {
		b = slices.Clone(b)
	}
	for refusal == nil && len(b) < size {
		if refusal = bus.CheckLen(b, d.messageMax()); refusal != nil {
			break
		}
		next := min(size, max(2*len(b), bufferKept))
		if size > bufferKept && len(b) < bus.HeaderLen {
			next = bus.HeaderLen // the type decides before more is read
		}
		if b, err = readUpTo(conn, b, next); err != nil {
			return nil, err
		}
	}
	if refusal != nil {
		d.o.Log.Warningf("%s from %s", refusal, conn.RemoteAddr())
	}
	return b, refusal
}

// readUpTo appends bytes of a connection to b until it has size bytes.
func readUpTo(conn net.Conn, b []byte, size int) ([]byte, error) {
	have := len(b)
	b = slices.Grow(b, size-have)[:size]
	_, err := io.ReadFull(conn, b[have:])
	return b, err
}

// messageMax returns the size limit of a Pub/Sub message with its channel. It is never below the default size limit of a
// request, because other nodes may have the default.
func (d *Driver) messageMax() int64 {
	const usual = 1 << 30
	if d.o.RequestMax == nil {
		return usual
	}
	return max(d.o.RequestMax(), usual)
}

// down tells the machine that a connection has ended, or could not be made.
func (d *Driver) down(l *busConn, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if l.gone {
		return
	}
	delete(d.links, l.id)
	l.close()
	if !d.ended {
		d.core.Step(d.o.NowMs(), rules.LinkDown{Link: l.id, Reason: logx.Reason(err), Refused: errors.Is(err, syscall.ECONNREFUSED)})
	}
}

// hangUp closes a connection.
func (w world) hangUp(id rules.LinkID) {
	if l := w.links[id]; l != nil {
		delete(w.links, id)
		l.close()
	}
}

// send writes a packet at once if it can, which saves waking a thread. The connection's writer gets the rest: encrypted packets, those
// that the socket has no buffer space for, and those of commands, whose event loop has other clients to serve.
func (w world) send(id rules.LinkID, packet []byte) {
	l := w.links[id]
	if l == nil || l.conn == nil || l.gone {
		return
	}
	inCommand := w.settles || w.publishes
	if s, plain := l.conn.(*sock.Conn); plain && l.queued == 0 && !inCommand {
		n := s.TryWrite(packet)
		if n == len(packet) {
			w.machine.Recycle(packet)
			return
		}
		packet = packet[n:]
	}

	if l.more == nil {
		l.more = make(chan struct{}, 1)
		w.start(func() { w.write(l) })
	}
	l.queue = append(l.queue, packet)
	l.queued += int64(len(packet))
	select {
	case l.more <- struct{}{}:
	default: // the writer is awake
	}
}

// write is the goroutine that writes the packets of a connection.
func (d *Driver) write(l *busConn) {
	for range l.more {
		for {
			d.mu.Lock()
			queue := net.Buffers(l.queue)
			l.queue = nil
			d.mu.Unlock()
			if len(queue) == 0 {
				break
			}
			written, err := queue.WriteTo(l.conn)
			if err != nil {
				d.down(l, err)
				return
			}
			d.mu.Lock()
			l.queued -= written
			d.mu.Unlock()
		}
	}
}

// dropFull closes the connections whose other side reads too slowly.
func (d *Driver) dropFull(now int64) {
	if d.o.SendBufferMax == nil {
		return
	}
	limit := d.o.SendBufferMax()
	if limit == 0 {
		return
	}
	for id, l := range d.links {
		if l.queued > limit {
			d.core.Change(now, func() { d.machine.Overflowed(now, id, l.queued) }, nil)
		}
	}
}

// Buffered returns how many bytes wait for a connection.
func (d *Driver) Buffered(id rules.LinkID) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	if l := d.links[id]; l != nil {
		return l.queued
	}
	return 0
}

// Links returns the number of connections, and how many bytes wait for them.
func (d *Driver) Links() (count int, bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, l := range d.links {
		bytes += l.queued
	}
	return len(d.links), bytes
}
