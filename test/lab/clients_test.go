//go:build portable

package lab

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/internal/acked"
	"kvorum/resp"
)

// clientKind is how an application behaves. All follow MOVED, and look for the master when they have no connection.
type clientKind struct {
	name       string
	follows    bool                // it also looks after each error, and while it waits; it gives a write up if the master has changed
	resends    bool                // after a lost connection, it sends the unanswered write again
	halfCloses bool                // it connects for each write, and shuts its sending side down behind it
	pipelines  int                 // it sends so many other writes in front of each one, and does not pause after a reply
	proxy      func(*trial) string // its only address
}

var clientKinds = []clientKind{
	{name: "follower", follows: true},
	{name: "lettuce"},
	{name: "ioredis", resends: true},
	{name: "netcat", follows: true, halfCloses: true},
	{name: "proxy-port", resends: true, proxy: func(t *trial) string { return client.Address(t.proxyHost().Name, ProxyPort) }},
	{name: "app-proxy", resends: true, proxy: func(*trial) string { return appProxyAddress }},
}

var appProxyAddress = client.Address("127.0.0.1", AppProxyPort)

const (
	tag          = "{b}" // of all keys
	writeEvery   = 50 * ms
	pollInterval = 100 * ms // also the timeout for connecting and for asking
)

// writer appends 0, 1, 2... to a list of its own, one write at a time.
type writer struct {
	clientKind
	t        *trial
	dialer   client.Dialer
	attempts []attempt

	informants []*connection // Sentinels or nodes, which it asks in turn
	address    string        // "" if it has to ask
	socket     net.Conn
	conn       *client.Conn
}

// attempt is one try to get a value stored.
type attempt struct {
	value    int
	to       *Service // nil for a proxy
	from, at time.Time
	outcome  outcome
	err      error
}

type outcome string

const (
	acknowledged outcome = "acknowledged"
	refused      outcome = "refused" // by an error reply
	unsent       outcome = "not sent"
	unanswered   outcome = "disconnected"
	abandoned    outcome = "given up"
)

func (t *trial) newWriter(kind clientKind) *writer {
	w := &writer{clientKind: kind, t: t, dialer: t.AppDialer()}
	w.dialer.Timeout = pollInterval
	port := SentinelPort
	if t.deployment.isCluster() {
		port = ServerPort
	}
	for _, at := range t.Rand.Perm(len(t.Hosts)) {
		address := client.Address(t.Hosts[at].Name, port)
		w.informants = append(w.informants, &connection{address: address, dialer: func() client.Dialer { return w.dialer }})
	}
	return w
}

func (w *writer) key() string { return tag + w.name }

// history returns a write for each attempt.
func (w *writer) history() (history acked.History[string]) {
	for _, a := range w.attempts {
		write := acked.Write[string]{Value: strconv.Itoa(a.value), Outcome: ackedOutcome(a.err)}
		if a.outcome == abandoned {
			write.Outcome = acked.Unknown
		}
		history = append(history, write)
	}
	return history
}

func (w *writer) run(ctx context.Context) {
	defer w.disconnect()
	logged := ""
	for value := 0; ctx.Err() == nil; w.rest() {
		a := attempt{value: value, from: time.Now()}
		a.outcome, a.err = w.write(ctx, value)
		a.to, a.at = w.t.ServiceAt(w.address), time.Now()
		w.attempts = append(w.attempts, a)
		if status := fmt.Sprint(a.outcome, " at ", w.address, " ", cmp.Or[any](a.err, "")); status != logged || a.at.Sub(a.from) > time.Second {
			w.t.timeline.note(w.name, "write %d: %s", value, status)
			logged = status
		}

		if a.outcome != unsent && (a.outcome != unanswered || !w.resends) {
			value++
		}
		switch {
		case client.IsReply(a.err, "MOVED"):
			w.disconnect()
			w.address = strings.Fields(a.err.Error())[2]
		case a.outcome == acknowledged && w.halfCloses:
			w.disconnect()
			time.Sleep(3 * writeEvery) // its handshakes are most of the lab's CPU time
		case a.outcome == acknowledged, a.outcome == refused && !w.follows:
		case a.outcome == refused && !w.halfCloses && !w.hasMoved():
		default:
			w.disconnect()
		}
	}
}

// rest is the pause after an attempt.
func (w *writer) rest() {
	if w.pipelines == 0 || w.attempts[len(w.attempts)-1].outcome != acknowledged {
		time.Sleep(writeEvery)
	}
}

func (w *writer) write(ctx context.Context, value int) (outcome, error) {
	if w.conn != nil && w.wasClosed() {
		w.disconnect()
	}
	if w.conn == nil {
		if err := w.connect(); err != nil {
			return unsent, err
		}
	}
	conn := w.conn
	requests := resp.AppendCommandStrings(bytes.Repeat(bulkRequest, w.pipelines), "RPUSH", w.key(), strconv.Itoa(value))
	if err := conn.Send(requests); err != nil {
		return unsent, err
	}
	if w.halfCloses {
		_ = w.socket.(interface{ CloseWrite() error }).CloseWrite() // the read fails, too
	}

	result := make(chan error, 1)
	go func() {
		reply, err := conn.Read()
		for i := 0; i < w.pipelines && err == nil; i++ {
			reply, err = conn.Read()
		}
		if err == nil && reply.Type == '-' {
			err = &client.ReplyError{Text: string(reply.Str)}
		}
		result <- err
	}()
	for {
		select {
		case err := <-result:
			return outcomeOf(err), err
		case <-time.After(pollInterval):
			if ctx.Err() != nil || w.follows && w.hasMoved() {
				return abandoned, nil
			}
		}
	}
}

// wasClosed reports whether the server has closed the idle connection, which libraries notice by themselves.
func (w *writer) wasClosed() bool {
	_ = w.socket.SetReadDeadline(time.Now().Add(time.Microsecond)) // a virtual socket has no error
	_, err := w.socket.Read(make([]byte, 1))
	return !client.IsTimeout(err)
}

func outcomeOf(err error) outcome {
	switch {
	case err == nil:
		return acknowledged
	case client.IsReply(err):
		return refused
	}
	return unanswered
}

func (w *writer) connect() (err error) {
	dialer := w.dialer
	switch {
	case w.proxy != nil:
		w.address, dialer.Timeout = w.proxy(w.t), time.Minute // the proxy may ask a server about the password
	case w.address == "":
		w.address, err = w.findMaster()
	}
	if err != nil {
		return err
	}
	if w.address == appProxyAddress {
		dialer.TLS = nil
	}
	w.socket, err = dialer.Connect(context.Background(), w.address)
	if err != nil {
		return err
	}
	w.conn = client.New(w.socket, dialer.Timeout)
	defer w.conn.SetTimeout(testMax)
	return dialer.Greet(w.conn.Call)
}

func (w *writer) disconnect() {
	if w.conn != nil {
		w.conn.Close()
	}
	w.conn, w.address = nil, ""
}

func (w *writer) hasMoved() bool {
	master, err := w.findMaster()
	return err == nil && w.t.ServiceAt(master) != w.t.ServiceAt(w.address)
}

// findMaster believes the first informant that answers, and begins with another one each time.
func (w *writer) findMaster() (address string, err error) {
	for range w.informants {
		w.informants = append(w.informants[1:], w.informants[0])
		address, err = w.ask(w.informants[0].call)
		if err == nil {
			break
		}
	}
	return address, err
}

func (w *writer) ask(informant client.Sender) (string, error) {
	if !w.t.deployment.isCluster() {
		host, port, err := topology.AskMaster(informant, Name)
		return net.JoinHostPort(host, port), err
	}
	ranges, err := informant("CLUSTER", "SLOTS")
	own := int64(slot.Of([]byte(tag)))
	for _, r := range ranges.Elems {
		if first, last, master := r.Elems[0].Int, r.Elems[1].Int, r.Elems[2].Elems; first <= own && own <= last {
			return client.Address(string(master[0].Str), int(master[1].Int)), nil
		}
	}
	return "", cmp.Or(err, errors.New("the slot has no master"))
}
