//go:build portable

package lab

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"kvorum/client"
	"kvorum/resp"
)

// The programs that parity_test.go runs with and without min-sync-replicas. Work takes no virtual time, and each byte takes real CPU time.
// So a narrow link and moderate sizes stand for a fast link and gigabytes.

// workload is what the applications do, besides the bystanders that every workload has.
type workload struct {
	name        string
	bytesPerSec int      // of each link between two hosts
	directives  []string // of the data servers
	cached      int      // entries that are stored before it begins
	start       func(*experiment)
}

const kB, mB = 1000, 1000_000

// cache leaves room for about 10,000 entries.
var cache = []string{"maxmemory 16mb", "maxmemory-policy allkeys-lru", "repl-backlog-size 1mb"}

// No workload leaves an asynchronous replica five seconds behind, after which a planned failover would lose writes.
var workloads = []workload{
	{"burst", mB, nil, 0, burst(30, 2, 80*kB)},
	{"flood", 30 * mB, nil, 0, burst(120, 1, 900*kB)}, // more than may be uncommitted at a time
	{"large value", mB, nil, 0, burst(1, 1, 3*mB)},
	{"popular value", mB, nil, 0, popularValue},
	{"broadcast", mB, cache, 4000, broadcast(200, 1, 100*kB)},
	{"many messages", mB, []string{"client-output-buffer-limit pubsub 100kb 0 0"}, 0, broadcast(3, 20, 10*kB)},
	{"blocked clients", mB, nil, 0, jobQueue},
	{"scripts", mB, nil, 0, scripts},
	{"full cache", 4 * mB, cache, 16_000, fullCache},
}

// burst has writers that all begin in the same moment, and read each value back.
func burst(writers, values, size int) func(*experiment) {
	return func(e *experiment) {
		for i := range writers {
			e.start(&e.programs, func(a *application) {
				key, value := fmt.Sprint(tag, "burst", i), ""
				for range values {
					value = a.value(size)
					a.want("OK", "SET", key, value)
				}
				a.want(strconv.Itoa(len(value)), "STRLEN", key)
			})
		}
	}
}

// popularValue has many readers of a value that is on its way to the replicas.
func popularValue(e *experiment) {
	const key, readers = tag + "page", 40
	value := strings.Repeat("p", mB)
	e.start(&e.programs, func(a *application) { a.want("OK", "SET", key, value) })
	for range readers {
		e.start(&e.programs, func(a *application) {
			a.pause(200 * ms)
			a.want(value, "GET", key)
		})
	}
}

// broadcast has publishers that send two messages each, seconds apart. The first ones wait behind a large write.
func broadcast(subscribers, publishers, size int) func(*experiment) {
	return func(e *experiment) {
		updates := e.newChannel("updates", subscribers)
		burst(1, 1, mB)(e)
		for i := range publishers {
			e.start(&e.programs, func(a *application) {
				time.Sleep(time.Duration(10+2*i) * ms)
				for range 2 {
					a.publish(updates, size)
					time.Sleep(2 * time.Second)
				}
			})
		}
	}
}

// jobQueue has more workers than jobs at most times. The producers' first jobs take the link three seconds.
func jobQueue(e *experiment) {
	jobs := e.newQueue("jobs", 30)
	for range 20 {
		e.start(&e.programs, func(a *application) {
			a.push(jobs, 150*kB)
			for range 20 {
				a.pause(200 * ms)
				a.push(jobs, kB)
			}
		})
	}
}

const (
	countScript  = "return redis.call('INCR', KEYS[1])"
	readScript   = "return redis.call('GET', KEYS[1])"
	unlockScript = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0"
)

// scripts has clients that count under a lock. A request that is executed twice, or not at all, changes a later reply.
func scripts(e *experiment) {
	for i := range 8 {
		e.start(&e.bystanders, func(a *application) {
			lock, counter := fmt.Sprint(tag, "lock", i), fmt.Sprint(tag, "counter", i)
			for n := 0; !e.isOver.Load(); n += 2 {
				for _, step := range []func(){
					func() { a.want("OK", "SET", lock, "mine", "NX") },
					func() { a.want(strconv.Itoa(n+1), "EVAL", countScript, "1", counter) },
					func() { a.want("0", "EVAL", unlockScript, "1", lock, "another's") },
					func() { a.wantOfAll(strconv.Itoa(n+2), []string{"MULTI"}, []string{"INCR", counter}, []string{"EXEC"}) },
					func() { a.want(strconv.Itoa(n+2), "EVAL", readScript, "1", counter) },
					func() { a.want("1", "EVAL", unlockScript, "1", lock, "mine") },
				} {
					step()
					a.pause(30 * ms)
				}
			}
		})
	}
}

// entries returns an MSET of a hundred entries of the cache.
func entries(name string) []string {
	mset, value := []string{"MSET"}, strings.Repeat("e", kB)
	for i := range 100 {
		mset = append(mset, fmt.Sprint(tag, name, ":", i), value)
	}
	return mset
}

// fullCache has writers each of whose entries evicts another.
func fullCache(e *experiment) {
	for i := range 10 {
		e.start(&e.programs, func(a *application) {
			for n := range 5 {
				a.pause(300 * ms)
				a.want("OK", entries(fmt.Sprint("new", i, ":", n))...)
			}
		})
	}
}

// startBystanders starts clients with small requests, which must not suffer from the others.
func (e *experiment) startBystanders() {
	chat, mail := e.newChannel("chat", 1), e.newQueue("mail", 1)
	for _, step := range []func(*application){
		func(a *application) { a.want("", "GET", tag+"absent") },
		func(a *application) { a.want("OK", "SET", tag+"small", "value") },
		func(a *application) { a.publish(chat, 10) },
		func(a *application) { a.push(mail, 10) },
	} {
		e.start(&e.bystanders, func(a *application) {
			for !e.isOver.Load() {
				step(a)
				a.pause(100 * ms)
			}
		})
	}
}

// application is a client that finds the master, follows it through failovers, and reports what it has suffered.
type application struct {
	*writer // only for its connection
	e       *experiment
	rand    *rand.Rand
	phase   int32 // of the experiment, when it last connected
}

// vary returns a number between three and five quarters of a mean.
func (a *application) vary(mean int) int { return mean*3/4 + a.rand.IntN(mean/2) }

func (a *application) pause(mean time.Duration) { time.Sleep(time.Duration(a.vary(int(mean)))) }

func (a *application) value(meanSize int) string { return strings.Repeat("v", a.vary(meanSize)) }

func (a *application) want(reply string, request ...string) { a.wantOfAll(reply, request) }

// wantOfAll sends a pipeline, and checks its last reply.
func (a *application) wantOfAll(want string, requests ...[]string) {
	reply, ok := a.do(requests...)
	if reply.Type == '*' && len(reply.Elems) == 1 {
		reply = reply.Elems[0]
	}
	have := string(reply.Str)
	if reply.Type == ':' {
		have = strconv.FormatInt(reply.Int, 10)
	}
	if ok && have != want {
		a.e.suffer("wrong replies", "%.40q: %.40q instead of %.40q", requests[0], have, want)
	}
}

// do returns the last reply to a pipeline. It repeats the pipeline only after a redirection.
func (a *application) do(requests ...[]string) (reply resp.Value, ok bool) {
	for {
		reply, err := a.try(requests)
		if err == nil {
			return reply, true
		}
		if !a.fail(requests[0][0], err) || a.e.ctx.Err() != nil {
			return reply, false
		}
	}
}

func (a *application) try(requests [][]string) (reply resp.Value, err error) {
	if a.conn == nil {
		a.phase = a.e.phase.Load()
		if err := a.connect(); err != nil {
			return reply, err
		}
	}
	var pipeline []byte
	for _, words := range requests {
		pipeline = resp.AppendCommandStrings(pipeline, words...)
	}
	err = a.conn.Send(pipeline)
	for i := 0; i < len(requests) && err == nil; i++ {
		reply, err = a.read()
	}
	return reply, err
}

// read returns an error reply as an error. The end of the experiment interrupts it.
func (a *application) read() (resp.Value, error) {
	conn := a.conn
	defer context.AfterFunc(a.e.ctx, func() { conn.Close() })()
	reply, err := conn.Read()
	if err == nil && reply.IsError() {
		err = &client.ReplyError{Text: string(reply.Str)}
	}
	return reply, err
}

// fail reports an error, unless a planned failover has sent the client to the new master with it. The next request gets a new connection.
func (a *application) fail(command string, err error) (isRedirection bool) {
	kind := disconnects
	if client.IsReply(err) {
		kind, _, _ = strings.Cut(err.Error(), " ")
	}
	isRedirection = slices.Contains(a.e.route.redirections, kind) && !a.e.isCalmSince(a.phase)
	if !isRedirection && a.e.ctx.Err() == nil {
		a.e.suffer(kind, "%s at %s: %v", command, a.address, err)
	}
	a.disconnect()
	time.Sleep(writeEvery)
	return isRedirection
}

// mailbox is a channel or a queue. Its messages begin with their number.
type mailbox struct {
	key string

	mu         sync.Mutex
	mustArrive []bool        // by number
	receivers  []map[int]int // how often each has got a number. The workers of a queue share one
}

func (e *experiment) newMailbox(name string, receivers int) *mailbox {
	m := &mailbox{key: tag + name}
	for range receivers {
		m.receivers = append(m.receivers, map[int]int{})
	}
	e.mailboxes = append(e.mailboxes, m)
	return m
}

func (e *experiment) newChannel(name string, subscribers int) *mailbox {
	m := e.newMailbox(name, subscribers)
	for i := range subscribers {
		e.start(&e.listeners, func(a *application) {
			for e.ctx.Err() == nil {
				if _, ok := a.do([]string{"SUBSCRIBE", m.key}); !ok {
					continue
				}
				message, err := a.read()
				for ; err == nil; message, err = a.read() {
					m.receive(i, message.Elems[2].Str)
				}
				a.fail("a subscriber", err)
			}
		})
	}
	time.Sleep(100 * ms) // they subscribe
	return m
}

func (e *experiment) newQueue(name string, workers int) *mailbox {
	m := e.newMailbox(name, 1)
	for range workers {
		e.start(&e.listeners, func(a *application) {
			for e.ctx.Err() == nil {
				if job, ok := a.do([]string{"BLPOP", m.key, "0"}); ok {
					m.receive(0, job.Elems[1].Str)
				}
			}
		})
	}
	return m
}

// publish sends a message. Subscribers may miss it during a failover, since they have to subscribe again.
func (a *application) publish(m *mailbox, size int) {
	phase := a.e.phase.Load()
	number := m.next()
	a.do([]string{"PUBLISH", m.key, fmt.Sprint(number, " ", a.value(size))})
	if a.e.isCalmSince(phase) {
		m.expect(number)
	}
}

func (a *application) push(m *mailbox, size int) {
	number := m.next()
	a.do([]string{"RPUSH", m.key, fmt.Sprint(number, " ", a.value(size))})
	m.expect(number)
}

func (m *mailbox) next() (number int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mustArrive = append(m.mustArrive, false)
	return len(m.mustArrive) - 1
}

func (m *mailbox) expect(number int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mustArrive[number] = true
}

func (m *mailbox) receive(receiver int, message []byte) {
	head, _, _ := strings.Cut(string(message[:min(len(message), 10)]), " ")
	number, _ := strconv.Atoi(head) // a damaged message is missed
	m.mu.Lock()
	defer m.mu.Unlock()
	m.receivers[receiver][number]++
}

// checkDelivery is called when all clients have ended.
func (e *experiment) checkDelivery(m *mailbox) {
	for number, mustArrive := range m.mustArrive {
		for _, counts := range m.receivers {
			if mustArrive && counts[number] != 1 {
				e.suffer("lost or doubled messages", "number %d of %s has arrived %d times", number, m.key, counts[number])
			}
		}
	}
}
