//go:build portable

package lab

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"kvorum/client"
	"kvorum/internal/need"
	"kvorum/resp"
	"kvorum/test/lab/network"
	"kvorum/test/linear"
)

// A read at a master waits only for the uncommitted writes to its own keys. If the master misses a key of a write, a reader sees a change
// that a failover can lose. Each history here is about four keys, and goes through these stages:
//
//	1. Random writes and reads, while the replicas are late.
//	2. The master is cut off from them, and changes some keys. While its lease lasts, each key is read, alone and with others.
//	3. The master loses power, and all keys are read at its successor.
//
// A change for which all reads wait would hide the omissions of the others, so each kind has a deployment of its own.

// doomedChange is a way to change keys in stage 2.
type doomedChange struct {
	name       string
	make       func(*histories)
	sparesRest bool // reads of other keys must be answered meanwhile
}

var doomedChanges = []doomedChange{
	{"commands", writeAs(plain), true},
	{"transactions", writeAs(inTransaction), false},
	{"scripts", writeAs(inScript("EVAL", true)), false},
	{"undeclared keys", writeAs(inScript("EVAL", false)), false},
	{"expiry", removeBy([]int{0}, "DEBUG SHIFT-CLOCK 7200000"), false}, // the successor's clock is right, so it keeps the keys
	{"eviction", removeBy([]int{0, 1}, "CONFIG SET maxmemory-policy allkeys-random maxmemory 1"), false},
	{"flush", removeBy([]int{0, 1}, "FLUSHALL ASYNC"), false},
	{"swap", removeBy([]int{0, 1}, "SWAPDB 0 1"), false},
}

func call(name string, keys []int, values ...string) *linear.Call {
	return &linear.Call{Name: name, Keys: keys, Values: values}
}

// doomedWrites has one write for each history. All take effect, because keys 0 and 1 have numbers then, and the others do not exist.
var doomedWrites = []*linear.Call{
	call("SET", []int{0}, "new"), call("GETSET", []int{0}, "new"), call("SETNX", []int{2}, "new"), call("GETDEL", []int{0}),
	call("INCR", []int{0}), call("APPEND", []int{0}, "new"), call("DEL", []int{2, 1, 0}),
	call("MSET", []int{0, 1, 2}, "a", "b", "c"), call("MSETNX", []int{2, 3}, "c", "d"),
	call("RENAME", []int{0, 1}), call("RENAMENX", []int{0, 2}), call("COPY", []int{0, 2}),
}

func TestNoReadShowsAWriteThatIsLost(t *testing.T) {
	forEachDoomedChange(t, []string{"sentinel --sync", "cluster --sync"}, func(h *histories, change doomedChange) {
		for _, o := range h.objects {
			if !porcupine.CheckOperations(linear.Model(false), o.history) {
				h.Errorf("no order explains the replies about %s:\n%s", o.key(0), linear.Explain(linear.Model(false), o.history))
			}
			if change.sparesRest && o.readsWhileCutOff.Load() == 0 {
				h.Errorf("all reads of the keys around %s have waited, so the history shows nothing", o.key(0))
			}
		}
	})
}

// A master without the setting is one that misses all keys. The replies to its last writes are left out, so only reads can show the loss.
func TestEachHistoryShowsAMissedKey(t *testing.T) {
	forEachDoomedChange(t, []string{"sentinel --async"}, func(h *histories, _ doomedChange) {
		for _, o := range h.objects {
			if porcupine.CheckOperations(linear.Model(false), o.history) {
				h.Errorf("the history of %s is linearizable", o.key(0))
			}
		}
	})
}

func forEachDoomedChange(t *testing.T, deployments []string, check func(*histories, doomedChange)) {
	for i, args := range deployments {
		for j, change := range doomedChanges {
			if change.name == "swap" && strings.HasPrefix(args, "cluster") { // it has one database
				continue
			}
			t.Run(args+"/"+change.name, func(t *testing.T) {
				if i+j > 0 {
					need.Long(t)
				}
				Run(t, func(l *Lab) { check(recordHistories(l, args, change), change) })
			})
		}
	}
}

// histories is one run.
type histories struct {
	*trial
	objects  []*object
	isCutOff atomic.Bool
	clients  sync.WaitGroup
}

// object is the keys of one history.
type object struct {
	number           int
	readsWhileCutOff atomic.Int32

	mu      sync.Mutex
	history []porcupine.Operation
}

func (o *object) key(index int) string { return fmt.Sprint(tag, o.number, ":", index) }

func (o *object) record(op porcupine.Operation) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.history = append(o.history, op)
}

func recordHistories(l *Lab, args string, change doomedChange) *histories {
	h := &histories{trial: &trial{Lab: l}}
	h.deployment.args = args
	l.Deploy(args+" --no-tls", "enable-debug-command yes")
	l.Await(l.Settled)
	own := h.ownShard()
	h.master = own.master
	l.linkHosts(network.Link{Latency: 10 * ms})
	defer h.clients.Wait()
	defer Kill(h.master) // ends the clients after a failure

	for number := range doomedWrites {
		o := &object{number: number}
		h.objects = append(h.objects, o)
		h.startReaders(o, 4)
		h.startWriters(o)
	}
	h.clients.Wait()
	h.reset()

	l.Note("the master is cut off")
	for _, other := range l.Hosts {
		h.master.Host.SetCut(other.Machine, true)
	}
	h.isCutOff.Store(true)
	change.make(h)
	time.Sleep(2 * ms) // the writes arrive
	for _, o := range h.objects {
		h.startReaders(o, 8)
	}
	time.Sleep(200 * ms)
	Kill(h.master)
	h.clients.Wait()
	PowerOff(h.master.Host)
	h.isCutOff.Store(false)

	h.master, _ = served(own.members, "EXISTS", tag)
	for _, o := range h.objects {
		h.start(o, func(s *session) { s.mustDo(plain, call("MGET", []int{0, 1, 2, 3})) })
	}
	h.clients.Wait()
	return h
}

// startWriters starts the writers of stage 1.
func (h *histories) startWriters(o *object) {
	for range 2 {
		h.start(o, func(s *session) {
			s.mix.Names = strings.Fields("SET GETSET INCR APPEND DEL MSET MSET MSETNX RENAME RENAMENX COPY")
			forms := []form{plain, plain, inTransaction, inScript("EVAL", true)}
			for range 3 {
				s.pause()
				s.mustDo(forms[s.mix.IntN(len(forms))], s.mix.Next(true), s.mix.Next(true))
			}
		})
	}
}

// startReaders starts a reader for each key, and some that read several. One that waits for a write reads nothing more in stage 2.
func (h *histories) startReaders(o *object, reads int) {
	repeat := func(read func(*session) bool) {
		h.start(o, func(s *session) {
			s.mix.Names = []string{"MGET", "MGET", "EXISTS", "STRLEN"}
			for i := 0; i < reads && read(s); i++ {
				if h.isCutOff.Load() {
					o.readsWhileCutOff.Add(1)
				}
				s.pause()
			}
		})
	}
	for key := range linear.KeyCount {
		repeat(func(s *session) bool { return s.do(plain, call("GET", []int{key})) })
	}
	repeat(func(s *session) bool { return s.do(plain, s.mix.Next(true)) })
	others := []form{plain, inTransaction, inScript("EVAL_RO", true), inScript("EVAL_RO", false)}
	repeat(func(s *session) bool {
		return s.do(others[s.mix.IntN(len(others))], s.mix.Next(true), s.mix.Next(true))
	})
}

// reset gives the keys the values that doomedWrites expects, and key 0 a TTL of an hour.
func (h *histories) reset() {
	for _, o := range h.objects {
		h.start(o, func(s *session) {
			s.mustDo(plain, call("MSET", []int{0, 1}, "10", "11"), call("DEL", []int{2, 3}))
			if _, err := s.conn.Call("EXPIRE", o.key(0), "3600"); err != nil {
				h.Errorf("%v", err)
			}
		})
	}
	h.clients.Wait()
	time.Sleep(50 * ms) // all replicas have that
}

// writeAs sends doomedWrites in a form. A transaction or a script gets a second write.
func writeAs(f form) func(*histories) {
	return func(h *histories) {
		for i, o := range h.objects {
			calls := []*linear.Call{doomedWrites[i]}
			if f != nil {
				calls = append(calls, call("APPEND", []int{3}, "second"))
			}
			h.start(o, func(s *session) {
				s.writes, s.ignoresReplies = true, !h.deployment.isSynchronous()
				s.do(f, calls...)
			})
		}
	}
}

// removeBy has the administrator send a command after which some keys of each object may disappear, in any order.
func removeBy(keys []int, command string) func(*histories) {
	return func(h *histories) {
		for _, o := range h.objects {
			for _, key := range keys {
				o.record(porcupine.Operation{Input: call("DEL", []int{key}), Call: h.now(), Output: linear.Unknown, Return: math.MaxInt64})
			}
		}
		admin, err := h.master.Host.localAdmin().Dial(h.T.Context(), h.master.String())
		h.Must(err)
		h.clients.Go(func() {
			defer admin.Close()
			if _, err := admin.Call(strings.Fields(command)...); client.IsReply(err) { // its reply may wait until the master is gone
				h.Errorf("%s: %v", command, err)
			}
		})
	}
}

// now returns the time as histories have it.
func (h *histories) now() int64 { return int64(time.Since(h.timeline.began)) }

// form turns commands into requests that execute them at one moment. The last reply has the replies to all of them.
type form func(commands [][]string, keys []string) (requests [][]string)

// plain stands for a pipeline, in which each command is an operation of its own.
var plain form

func inTransaction(commands [][]string, _ []string) [][]string {
	return slices.Concat([][]string{{"MULTI"}}, commands, [][]string{{"EXEC"}})
}

// callEach is a script whose arguments are commands, each with its number of words in front.
const callEach = `local replies, at = {}, 1
while ARGV[at] do
	local last = at + ARGV[at]
	replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, last))
	at = last + 1
end
return replies`

func inScript(eval string, declaresKeys bool) form {
	return func(commands [][]string, keys []string) [][]string {
		if !declaresKeys {
			keys = []string{tag + "unused"}
		}
		request := append([]string{eval, callEach, strconv.Itoa(len(keys))}, keys...)
		for _, words := range commands {
			request = append(append(request, strconv.Itoa(len(words))), words...)
		}
		return [][]string{request}
	}
}

// session is a connection to the master, whose operations go into the history of an object.
type session struct {
	h    *histories
	o    *object
	conn *client.Conn
	mix  linear.Mix

	writes         bool // an operation without a reply may take effect
	ignoresReplies bool
}

func (h *histories) start(o *object, work func(*session)) {
	s := &session{h: h, o: o, mix: linear.Mix{Rand: rand.New(rand.NewPCG(h.Rand.Uint64(), 0)), Client: h.Rand.IntN(10_000)}}
	h.clients.Go(func() {
		var err error
		s.conn, err = h.AppDialer().Dial(h.T.Context(), h.master.String())
		if err != nil {
			h.Errorf("%v", err)
			return
		}
		defer s.conn.Close()
		work(s)
	})
}

func (s *session) pause() { time.Sleep(time.Duration(s.mix.Int64N(int64(20 * ms)))) }

func (s *session) mustDo(f form, calls ...*linear.Call) {
	if !s.do(f, calls...) {
		s.h.Errorf("%v has got no reply", calls[0].Words(s.o.key))
	}
}

// do sends calls in a form, records them, and reports whether all were answered.
func (s *session) do(f form, calls ...*linear.Call) (answered bool) {
	var requests [][]string
	var keys []string
	var inputs []any // of the operations that the last requests are
	for _, c := range calls {
		requests, inputs = append(requests, c.Words(s.o.key)), append(inputs, c)
		for _, index := range c.Keys {
			keys = append(keys, s.o.key(index))
		}
	}
	if f != nil {
		requests, inputs = f(requests, keys), []any{linear.Atomic(calls)}
	}
	var pipeline []byte
	for _, words := range requests {
		pipeline = resp.AppendCommandStrings(pipeline, words...)
	}

	began := s.h.now()
	err := s.conn.Send(pipeline)
	for i := len(inputs) - len(requests); i < len(inputs); i++ {
		var reply resp.Value
		if err == nil {
			reply, err = s.conn.Read()
		}
		switch {
		case i < 0: // MULTI, or a queued command
		case reply.IsError() && strings.HasPrefix(string(reply.Str), "EXECABORT"): // above maxmemory, a transaction is refused
		case err == nil && !s.ignoresReplies:
			s.o.record(porcupine.Operation{ClientId: s.mix.Client, Input: inputs[i], Call: began, Output: linear.Text(reply), Return: s.h.now()})
		case s.writes:
			s.o.record(porcupine.Operation{ClientId: s.mix.Client, Input: inputs[i], Call: began, Output: linear.Unknown, Return: math.MaxInt64})
		}
	}
	return err == nil
}
