package drive

import (
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"kvorum/base/hist"
	"kvorum/client"
)

// readBytes is the size of a worker's buffer for replies.
const readBytes = 64 << 10

// worker is the part of a run that one thread does.
type worker struct {
	*Run
	index    int
	keys     Keys
	poll     *poller
	conns    []*conn
	in       []byte
	plain    []byte // decrypted input
	weights  int    // sum of the weights of the mix
	active   int    // connections that wait for replies
	alone    bool   // the only connection sends one request at a time: the worker waits in its socket, without the poller
	held     []held // connections that wait for their turn, the earliest first
	hist     hist.Fine
	last     time.Duration // when the last reply came
	answered atomic.Int64
	sumNs    atomic.Int64
}

// worker opens the connections of part i of n. Each worker sends to all servers: one that starts late,
// when the others have sent everything, leaves no server without load.
func (r *Run) worker(i, n int) (*worker, error) {
	w := &worker{Run: r, index: i, keys: r.Keys.prepare(i, r.given), in: make([]byte, readBytes), plain: make([]byte, readBytes)}
	w.alone = r.Conns == n && r.Depth == 1 && r.Sequence == 1 && r.Rate == 0 && r.Limit == 0
	for _, m := range r.Mix {
		w.weights += m.Weight
	}
	var err error
	if w.poll, err = newPoller(); err != nil {
		return nil, err
	}
	for id := i; id < r.Conns; id += n {
		c := &conn{node: (i + len(w.conns)) % len(r.Servers)}
		if err := w.dial(c, len(w.conns)); err != nil {
			w.close()
			return nil, err
		}
		w.conns = append(w.conns, c)
	}
	return w, nil
}

func (w *worker) dial(c *conn, id int) error {
	if err := c.open(&w.Servers[c.node].Target, w.Hello); err != nil {
		return err
	}
	c.tag, c.replies = w.tag(c.node, &w.keys), ReplyCounter{}
	c.blocks = w.alone
	if c.blocks {
		return unix.SetNonblock(c.fd, false)
	}
	return w.poll.add(c.fd, id)
}

func (w *worker) close() {
	for _, c := range w.conns {
		c.close()
	}
	_ = w.poll.close() // all replies have been read, or an error is being reported
}

// now returns the time since the beginning of the run.
func (w *worker) now() time.Duration { return time.Since(w.clock) }

func (w *worker) run() error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	defer w.close()
	if w.Rate > 0 {
		return w.pace()
	}
	if w.Limit > 0 {
		return w.throttle()
	}
	for id, c := range w.conns {
		more, err := w.next(c, id, w.now())
		if err != nil {
			return err
		}
		if more {
			w.active++
		}
	}
	for w.active > 0 {
		var err error
		if w.alone {
			err = w.handle(0)
		} else {
			err = w.poll.wait(time.Second, w.handle)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// over reports whether the run was ended, or its Duration has passed at a time since its beginning.
func (w *worker) over(at time.Duration) bool {
	return w.ended.Load() || w.Duration > 0 && at >= w.WarmUp+w.Duration
}

// take returns how many templates a connection may send at a time since the beginning of the run.
func (w *worker) take(limit int, at time.Duration) int {
	if w.over(at) {
		return 0
	}
	if at < w.WarmUp {
		return limit
	}
	left := w.left.Add(-int64(limit))
	return max(0, min(limit, limit+int(left)))
}

// next sends the next batch on a connection, if there is one.
func (w *worker) next(c *conn, id int, now time.Duration) (more bool, err error) {
	count := w.take(w.Depth, now)
	if count == 0 {
		return false, nil
	}
	b := &c.batch
	b.waiting = count * w.Sequence
	c.rest = w.fill(c, count)
	b.sent = w.now()
	return true, w.send(c, id)
}

// send writes what a connection has to send. The poller tells when there is buffer space for the rest.
func (w *worker) send(c *conn, id int) error {
	if err := c.flush(); err != nil || len(c.rest) == 0 {
		return err
	}
	return w.poll.want(c.fd, id, true)
}

// fill writes count requests into the buffer of a connection. The buffer of a single template keeps
// its requests, and only their numbers change.
func (w *worker) fill(c *conn, count int) []byte {
	b := &c.batch
	if len(w.Mix) > 1 {
		b.buf = b.buf[:0]
		for range count {
			b.buf = w.append(b.buf, c)
		}
		return b.buf
	}
	t := w.Mix[0].Template
	size := len(t.wire)
	for len(b.buf) < count*size {
		b.buf = append(b.buf, t.wire...)
	}
	if t.varies() {
		for i := range count {
			t.fill(b.buf[i*size:(i+1)*size], &w.keys, c.tag)
		}
	}
	return b.buf[:count*size]
}

// append adds one request of the mix.
func (w *worker) append(dst []byte, c *conn) []byte {
	at, pick := 0, 0
	if len(w.Mix) > 1 {
		for pick = int(w.keys.random() % uint64(w.weights)); pick >= w.Mix[at].Weight; at++ {
			pick -= w.Mix[at].Weight
		}
	}
	t := w.Mix[at].Template
	start := len(dst)
	dst = append(dst, t.wire...)
	t.fill(dst[start:], &w.keys, c.tag)
	return dst
}

// handle reads the replies of a connection, and sends its next batch when all have arrived.
func (w *worker) handle(id int) error {
	c := w.conns[id]
	done, err := w.receive(c, id)
	if err != nil || done == 0 {
		return err
	}
	b := &c.batch
	now := w.now()
	w.record(now, now-b.sent, done)
	b.waiting -= done
	if b.waiting > 0 {
		return nil
	}
	if w.Renew {
		c.close()
		if err := w.dial(c, id); err != nil {
			return err
		}
	}
	if w.Limit > 0 {
		w.active--
		w.hold(id, now)
		return nil
	}
	more, err := w.next(c, id, now)
	if !more {
		w.active--
	}
	return err
}

// receive reads the replies that have arrived, and writes what is left to write.
func (w *worker) receive(c *conn, id int) (done int, err error) {
	if len(c.rest) > 0 {
		if err := c.flush(); err != nil {
			return 0, err
		}
		if len(c.rest) == 0 {
			if err := w.poll.want(c.fd, id, false); err != nil {
				return 0, err
			}
		}
	}
	done, err = c.receive(w.in, w.plain)
	if err != nil || c.replies.Errors == 0 {
		return done, err
	}
	text := c.replies.FirstError
	if !w.Cluster || !isMove(text) {
		server := ""
		if w.Cluster {
			server = " " + w.Servers[c.node].Address()
		}
		// An error reply ends the run, whose results would say nothing about the command. The message is that of redis-benchmark.
		err := fmt.Errorf("Error from server%s: %w", server, &client.ReplyError{Text: text})
		if strings.HasPrefix(text, "MOVED ") {
			err = fmt.Errorf("%w\nThe server is a node of a cluster: add --cluster", err)
		}
		return done, err
	}
	c.replies.Errors = 0
	if err := w.refresh(); err != nil {
		return done, err
	}
	if w.refusesWrite(c.node, text) {
		return done, fmt.Errorf("Error from server %s: a replica accepts only reads: %w", w.Servers[c.node].Address(), &client.ReplyError{Text: text})
	}
	for _, c := range w.conns {
		c.tag = w.tag(c.node, &w.keys)
	}
	return done, nil
}

// record counts replies that have arrived now and took the same time.
func (w *worker) record(now, took time.Duration, count int) {
	if now-took < w.WarmUp {
		return
	}
	w.hist.Add(int64(took), uint64(count))
	if w.Answered != nil {
		w.Answered(now-w.WarmUp, took, count)
	}
	w.last = now
	w.answered.Add(int64(count))
	w.sumNs.Add(int64(took) * int64(count))
}
