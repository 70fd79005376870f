package proxy

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/base/num"
	"kvorum/client"
	"kvorum/command"
	"kvorum/proxy/backend"
	"kvorum/proxy/order"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// slowlog has the newest requests of a pool that have taken long, from their arrival at the proxy to the server's reply.
type slowlog struct {
	mu      sync.Mutex
	entries []slowEntry // the oldest first
	next    int64       // number of the next entry
}

// slowEntry is a request in the slow log.
type slowEntry struct {
	number       int64
	unixSeconds  int64
	args         []string
	client, name string
	server       string // "" if no server was asked

	took    time.Duration
	queue   time.Duration // the request has waited in the proxy, for a connection or a master
	network time.Duration // the way to the server and back, as the system has measured it for the connection
}

// Limits of what an entry shows of a request, as in Redis.
const (
	shownArgsMax  = 32
	shownBytesMax = 128
)

// Slow implements backend.Owner.
func (b *loopPool) Slow(cl *order.Client, request []byte, k *backend.Conn, took, queued int64) {
	cl.Owner.(*session).logSlow(shownRequest(request), k, took, queued)
}

// secret reports whether the arguments of a command may have a password.
func secret(r *rule) bool { return r.spec.Flags&command.NoAuth != 0 || r.spec.Name == "migrate" }

// logSlow adds a request of the client to the slow log. k is the connection that has brought the reply, or nil.
func (s *session) logSlow(args []string, k *backend.Conn, took, queue int64) {
	if len(args) > 0 && client.IsPoll(s.name, strings.ToLower(args[0])) {
		return
	}
	e := slowEntry{unixSeconds: time.Now().Unix(), args: args, client: s.remote(), name: s.name, took: time.Duration(took), queue: time.Duration(min(queue, took))}
	if k != nil {
		e.server = k.Backend.Address()
		if k.Ready() {
			e.network = min(k.RoundTrip(), e.took-e.queue)
		}
	}
	log := &s.loopPool.pool.slowlog
	log.mu.Lock()
	defer log.mu.Unlock()
	e.number = log.next
	log.next++
	log.entries = append(log.entries[max(len(log.entries)+1-s.loopPool.layout.options.SlowlogMax, 0):], e)
}

// shownArgs returns what an entry shows of a request of count arguments, of which args are the first ones.
func shownArgs(args [][]byte, count int) (shown []string) {
	if count > shownArgsMax {
		args = args[:min(len(args), shownArgsMax-1)]
	}
	for _, a := range args {
		if more := len(a) - shownBytesMax; more > 0 {
			a = fmt.Appendf(slices.Clip(a[:shownBytesMax]), "... (%d more bytes)", more)
		}
		shown = append(shown, string(a))
	}
	if more := count - len(args); more > 0 {
		shown = append(shown, fmt.Sprintf("... (%d more arguments)", more))
	}
	return shown
}

// shownRequest does what shownArgs does for a request as it was sent, or its beginning.
func shownRequest(request []byte) []string {
	number := func() int {
		line, rest, whole := bytes.Cut(request, []byte("\r\n"))
		request = rest
		if !whole || len(line) == 0 {
			return -1
		}
		n, _ := num.ParseInt64(line[1:]) // the parser of requests has checked the number
		return int(n)
	}
	count := number()
	for count == 0 { // empty requests are no requests
		count = number()
	}
	var args [][]byte
	for size := number(); size >= 0 && len(args) < min(count, shownArgsMax); size = number() {
		if size+2 > len(request) {
			have := min(size, len(request))
			args = append(args, fmt.Appendf(slices.Clip(request[:have]), "... (%d more bytes)", size-have))
			break
		}
		args, request = append(args, request[:size]), request[size+2:]
	}
	if len(args) > 0 && bytes.EqualFold(args[0], []byte("migrate")) {
		args = args[:1]
	}
	return shownArgs(args, count)
}

// newest returns up to count entries, the newest first.
func (log *slowlog) newest(count int) []slowEntry {
	log.mu.Lock()
	defer log.mu.Unlock()
	all := slices.Clone(log.entries[max(len(log.entries)-count, 0):])
	slices.Reverse(all)
	return all
}

// slowlogCount is how many entries are shown if the request does not say.
const slowlogCount = 10

const errSlowlogCount = "-ERR count should be greater than or equal to -1"

func slowlogGet(s *session, args [][]byte) []byte {
	count, ok := countArg(args[2:], slowlogCount)
	if len(args) > 3 {
		return wire.Line("-ERR unknown subcommand or wrong number of arguments for '" + command.Text(args[1]) + "'. Try SLOWLOG HELP.")
	}
	if !ok {
		return wire.Line(errSlowlogCount)
	}
	entries, w := s.loopPool.pool.slowlog.newest(count), s.writer()
	w.Array(len(entries))
	for _, e := range entries {
		w.Array(6)
		w.Int(e.number)
		w.Int(e.unixSeconds)
		w.Int(e.took.Microseconds())
		w.Raw(resp.AppendCommandStrings(nil, e.args...))
		w.BulkString(e.client)
		w.BulkString(e.name)
	}
	return w.B
}

func slowlogLen(s *session, _ [][]byte) []byte {
	log := &s.loopPool.pool.slowlog
	log.mu.Lock()
	defer log.mu.Unlock()
	return intReply(int64(len(log.entries)))
}

func slowlogReset(s *session, _ [][]byte) []byte {
	log := &s.loopPool.pool.slowlog
	log.mu.Lock()
	defer log.mu.Unlock()
	log.entries = nil
	return okReply
}

// countArg reads the optional number of entries that a request asks for; a negative number means all.
func countArg(args [][]byte, otherwise int) (n int, ok bool) {
	if len(args) == 0 {
		return otherwise, true
	}
	count, ok := num.ParseInt64(args[0])
	if count < 0 {
		return math.MaxInt, ok && count == -1 && len(args) == 1
	}
	return int(count), ok && len(args) == 1
}
