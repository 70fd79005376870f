//go:build portable

package lab

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"kvorum/client"
	"kvorum/internal/acked"
	"kvorum/resp"
)

// The programs of oneserver_test.go. They only record what they see. Like libraries, they connect again after an error, but they never
// repeat a request.

// observer is a program with one connection at a time.
type observer struct {
	*application
	*observations
	name string
}

func (v *viewing) newObserver(name string) *observer {
	return &observer{v.newApplication(), v.seen, name}
}

// repeat runs the steps of a program, with pauses, until the experiment is over. A step gets its number.
func (v *viewing) repeat(name string, pause time.Duration, step func(o *observer, n int)) {
	v.run(&v.programs, name, func(o *observer) {
		for n := 0; !v.isOver.Load(); n++ {
			step(o, n)
			o.pause(pause)
		}
	})
}

// run starts a program that must still be served after the disturbances.
func (v *viewing) run(group *sync.WaitGroup, name string, program func(*observer)) {
	o := v.newObserver(name)
	o.noteServed()
	group.Go(func() {
		defer o.disconnect()
		program(o)
	})
}

func (o *observer) now() time.Duration { return o.e.now() }

func (o *observer) noteServed() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.servedAt[o.name] = o.now()
}

// call returns the last reply to a pipeline.
func (o *observer) call(value string, requests ...[]string) (resp.Value, exchange) {
	x := exchange{value: value, sent: o.now()}
	reply, err := o.try(requests)
	x.answered, x.outcome = o.now(), ackedOutcome(err)
	if err != nil {
		o.giveUp(err)
	} else {
		o.noteServed()
	}
	return reply, x
}

// succeeds sends a command whose reply does not matter.
func (o *observer) succeeds(words ...string) bool {
	_, x := o.call("", words)
	return x.outcome == acked.Acknowledged
}

// giveUp closes the connection after an error.
func (o *observer) giveUp(err error) {
	if o.e.ctx.Err() == nil && o.conn != nil {
		o.e.timeline.note(o.name, "%v", err)
	}
	o.disconnect()
	time.Sleep(writeEvery)
}

func (o *observer) reject(reply resp.Value) {
	observe(o.observations, &o.impossible, fmt.Sprintf("%s has got %.100q at %v", o.name, reply.AppendWire(nil), o.now()))
}

// startObservers starts all programs.
func (v *viewing) startObservers() {
	v.startRacer("SUBSCRIBE", "PUBLISH")
	v.startRacer("SSUBSCRIBE", "SPUBLISH")
	time.Sleep(300 * ms) // the racers meet a proxy that has never had a subscriber

	channels := []string{"SUBSCRIBE"}
	for _, tag := range observedTags {
		channels = append(channels, "chat"+tag, "chat"+tag+"multi", "chat"+tag+"script")
		v.startSubscribers("orders"+tag, "SSUBSCRIBE", "orders"+tag)
		v.startPublisher("PUBLISH", "chat", "chat"+tag)
		v.startPublisher("SPUBLISH", "orders"+tag, "orders"+tag)
		v.startExpiries(tag)
		v.startTransactions(tag)
	}
	v.startSubscribers("chat", channels...)
	v.startSubscribers("chat", "PSUBSCRIBE", "chat*")
	v.startSubscribers("keyspace", "PSUBSCRIBE", keyspacePrefix+"session*")
	v.startSubscribers("expiries", "SUBSCRIBE", expiredChannel)
	v.startCache("ON")
	v.startCache("ON", "BCAST", "PREFIX", "price")
	v.startScans()
	v.startJobs()
	v.startWaiter("WAIT", 0, []string{"WAIT", "1", "50"})
	v.startWaiter("late WAIT", 800*ms, []string{"WAIT", "1", "50"})
	v.startWaiter("WAIT in MULTI", 0, []string{"MULTI"}, []string{"WAIT", "1", "50"}, []string{"EXEC"})
}

// startSubscribers starts one for each protocol.
func (v *viewing) startSubscribers(audience string, request ...string) {
	for _, protocol := range []string{"2", "3"} {
		v.run(&v.listeners, fmt.Sprint(request[0], protocol, " ", audience), func(o *observer) {
			for v.ctx.Err() == nil {
				if o.succeeds("HELLO", protocol) {
					s := o.subscribe(audience, request)
					for o.receive(s) {
					}
				}
			}
		})
	}
}

// subscribe does not wait for the confirmation. The observer is connected.
func (o *observer) subscribe(audience string, request []string) *subscription {
	s := &subscription{name: o.name, audience: audience, sent: o.now(), confirmed: notYet, ended: notYet}
	observe(o.observations, &o.subscriptions, s)
	_ = o.conn.Send(resp.AppendCommandStrings(nil, request...)) // the read fails, too
	return s
}

// receive reads a confirmation or a message, and reports whether the subscription goes on.
func (o *observer) receive(s *subscription) bool {
	push, err := o.read()
	if err != nil {
		if o.e.ctx.Err() == nil {
			s.ended, s.isRefused = o.now(), client.IsReply(err)
		}
		o.giveUp(err)
		return false
	}
	o.noteServed()
	words := elements(push)
	switch {
	case len(words) >= 3 && strings.HasSuffix(words[0], "message"):
		s.received = append(s.received, message{words[len(words)-2], words[len(words)-1]})
	case len(words) == 3 && slices.Contains([]string{"subscribe", "psubscribe", "ssubscribe"}, words[0]):
		s.confirmed = min(s.confirmed, o.now())
	default:
		o.reject(push)
	}
	return true
}

func (o *observer) publish(command, audience, channel string, n int) exchange {
	_, x := o.call(strconv.Itoa(n), []string{command, channel, strconv.Itoa(n)})
	o.published(x, audience, channel)
	return x
}

func (o *observer) published(x exchange, audience, channel string) {
	observe(o.observations, &o.publications, publication{exchange: x, message: message{channel, x.value}, audience: audience, sequence: channel})
}

func (v *viewing) startPublisher(command, audience, channel string) {
	v.repeat(command+" "+channel, 20*ms, func(o *observer, n int) { o.publish(command, audience, channel, n) })
}

// startRacer is Celery: it subscribes to the channel of a result, and has that published without awaiting the confirmation. A second
// channel with a long name makes the SUBSCRIBE slower than the PUBLISH on the link to a server.
func (v *viewing) startRacer(subscribe, publish string) {
	worker := v.newObserver(publish + " of results")
	v.repeat(subscribe+" of results", 200*ms, func(o *observer, n int) {
		defer o.disconnect()
		if !worker.succeeds("PING") || !o.succeeds("PING") {
			return
		}
		channel := fmt.Sprint(subscribe, observedTags[n%len(observedTags)], n)
		s := o.subscribe(channel, []string{subscribe, channel + strings.Repeat("-", 6*kB), channel})
		conn, done := o.conn, make(chan struct{})
		go func() { // a disconnect is timed when it comes, however long a failover holds the PUBLISH
			defer close(done)
			for len(s.received) == 0 && o.receive(s) {
			}
		}()
		time.Sleep(ms)
		closedAt := notYet
		if worker.publish(publish, channel, channel, n).outcome != acked.Acknowledged {
			closedAt = o.now()
			conn.Close()
		}
		<-done
		if s.ended >= closedAt { // that was no disconnect by the proxy
			s.ended = notYet
		}
	})
}

const (
	keyspacePrefix = "__keyspace@0__:"
	expiredChannel = "__keyevent@0__:expired"
	ttlMax         = 500 * ms
)

// startExpiries writes keys that expire, and that nobody deletes.
func (v *viewing) startExpiries(tag string) {
	v.repeat("sessions "+tag, 30*ms, func(o *observer, n int) {
		key, ttl := fmt.Sprint("session", tag, n), time.Duration(o.vary(int(ttlMax*4/5/ms)))*ms
		_, x := o.call(key, []string{"SET", key, "", "PX", fmt.Sprint(ttl.Milliseconds())})
		for _, p := range []publication{
			{x, message{keyspacePrefix + key, "set"}, "keyspace", tag, 0},
			{x, message{keyspacePrefix + key, "expire"}, "keyspace", tag, 0},
			{x, message{keyspacePrefix + key, "expired"}, "keyspace", "", ttl},
			{x, message{expiredChannel, key}, "expiries", "", ttl},
		} {
			observe(o.observations, &o.publications, p)
		}
	})
}

const appendScript = "redis.call('PUBLISH', ARGV[2], ARGV[1]) redis.call('RPUSH', KEYS[2], ARGV[1]) return redis.call('RPUSH', KEYS[1], ARGV[1])"

func twinOf(key string) string { return key + " twin" }

// startTransactions has a transaction and a script that each append to two lists, and publish.
func (v *viewing) startTransactions(tag string) {
	for _, kind := range []string{"multi", "script"} {
		j, channel := &journal{key: kind + tag, hasTwin: true}, "chat"+tag+kind
		observe(v.seen, &v.seen.journals, j)
		v.repeat(j.key, 60*ms, func(o *observer, n int) {
			value := strconv.Itoa(n)
			requests := [][]string{{"EVAL", appendScript, "2", j.key, twinOf(j.key), value, channel}}
			if kind == "multi" {
				requests = [][]string{{"MULTI"}, {"RPUSH", j.key, value}, {"RPUSH", twinOf(j.key), value}, {"PUBLISH", channel, value}, {"EXEC"}}
			}
			reply, x := o.call(value, requests...)
			j.appends = append(j.appends, appended{exchange: x, length: firstNumber(reply)})
			o.published(x, "chat", channel)
		})
	}
}

// firstNumber returns an integer reply, or the first one of a transaction.
func firstNumber(reply resp.Value) int {
	if len(reply.Elems) > 0 {
		reply = reply.Elems[0]
	}
	return int(reply.Int)
}

// startWaiter appends, and then asks up to three times whether a replica has the writes of its connection.
func (v *viewing) startWaiter(name string, delay time.Duration, wait ...[]string) {
	j := &journal{key: name + observedTags[0]}
	observe(v.seen, &v.seen.journals, j)
	unconfirmed := 0 // the first such append of the connection
	v.repeat(name, 60*ms, func(o *observer, n int) {
		if o.conn == nil {
			unconfirmed = n
		}
		reply, x := o.call(strconv.Itoa(n), []string{"RPUSH", j.key, strconv.Itoa(n)})
		j.appends = append(j.appends, appended{exchange: x, length: firstNumber(reply)})
		time.Sleep(delay)
		for try := 0; try < 3 && o.conn != nil && unconfirmed <= n; try++ {
			reply, x := o.call("", wait...)
			for ; x.outcome == acked.Acknowledged && firstNumber(reply) > 0 && unconfirmed <= n; unconfirmed++ {
				j.appends[unconfirmed].isConfirmed = true
			}
		}
	})
}

// startCache reads keys with client-side caching. Another connection changes each one a few steps later.
func (v *viewing) startCache(mode ...string) {
	name := fmt.Sprint("price", len(mode))
	changer := v.newObserver("SET " + name)
	v.run(&v.listeners, "GET "+name, func(o *observer) {
		c := &clientCache{observer: o, keys: map[string]*cachedKey{}}
		var unchanged []*cachedKey
		for n := 0; v.ctx.Err() == nil; o.pause(60 * ms) {
			if o.conn == nil && !(o.succeeds("HELLO", "3") && o.succeeds(append([]string{"CLIENT", "TRACKING"}, mode...)...)) {
				continue
			}
			n++
			if k := c.get(fmt.Sprint(name, observedTags[n%len(observedTags)], n)); k != nil {
				unchanged = append(unchanged, k)
			}
			if len(unchanged) > 3 && !v.isOver.Load() {
				k := unchanged[0]
				unchanged = unchanged[1:]
				_, k.change = changer.call(k.change.value, []string{"SET", k.change.value, ""})
			}
		}
	})
}

// clientCache has the keys that an observer takes to be valid.
type clientCache struct {
	*observer
	keys map[string]*cachedKey
}

// get reads a key, and the invalidations that come before the reply. It returns nil after an error.
func (c *clientCache) get(key string) *cachedKey {
	reply, err := c.try([][]string{{"GET", key}})
	for ; err == nil && reply.Type == '>'; reply, err = c.read() {
		if invalid := reply.Elems[1]; invalid.Null {
			c.drop(func(string) bool { return true })
		} else {
			c.drop(func(key string) bool { return slices.Contains(elements(invalid), key) })
		}
	}
	if err != nil {
		c.drop(func(string) bool { return c.e.ctx.Err() == nil })
		c.giveUp(err)
		return nil
	}
	c.noteServed()
	c.keys[key] = &cachedKey{change: exchange{value: key}, dropped: notYet}
	observe(c.observations, &c.cached, c.keys[key])
	return c.keys[key]
}

func (c *clientCache) drop(isInvalid func(key string) bool) {
	for key, k := range c.keys {
		if isInvalid(key) {
			k.dropped = c.now()
			delete(c.keys, key)
		}
	}
}

// startScans lists keys and collections that never change.
func (v *viewing) startScans() {
	for _, c := range collections {
		v.startScan(v.elements, c.step, []string{c.scan, c.scan + observedTags[0]}, "COUNT", "30")
	}
	v.startScan(v.keys, 1, []string{"SCAN"}, "COUNT", "150", "MATCH", "stored*")
	list := func(o *observer, request ...string) {
		if reply, x := o.call(request[0], request); x.outcome == acked.Acknowledged {
			observe(o.observations, &o.listings, listing{x, v.keys, elements(reply)})
		}
	}
	v.repeat("KEYS", 60*ms, func(o *observer, n int) {
		list(o, "KEYS", "stored*")
		if n%100 == 0 {
			list(o, "EVAL", "return redis.call(ARGV[1], ARGV[2])", "0", "KEYS", "stored*")
		}
	})
}

// startScan repeats a scan in whose replies each element takes step strings.
func (v *viewing) startScan(want []string, step int, command []string, options ...string) {
	var l listing
	cursor := "0"
	v.repeat(command[0], 60*ms, func(o *observer, _ int) {
		if cursor == "0" {
			l = listing{exchange: exchange{value: command[0], sent: o.now()}, want: want}
		}
		reply, x := o.call("", slices.Concat(command, []string{cursor}, options))
		if x.outcome != acked.Acknowledged {
			cursor = "0"
			return
		}
		for element := range slices.Chunk(elements(reply.Elems[1]), step) {
			l.have = append(l.have, element[0])
		}
		cursor, l.answered = string(reply.Elems[0].Str), x.answered
		if cursor == "0" {
			observe(o.observations, &o.listings, l)
		}
	})
}

// startJobs has a worker for two queues of different shards, and one for a single queue with each of two commands.
func (v *viewing) startJobs() {
	near, far, single, moved := "jobs"+observedTags[0], "jobs"+observedTags[1], "mail"+observedTags[0], "bills"+observedTags[0]
	v.repeat("producer", 30*ms, func(o *observer, n int) {
		_, x := o.call(strconv.Itoa(n), []string{"RPUSH", []string{near, far, single, moved}[n%4], strconv.Itoa(n)})
		observe(o.observations, &o.pushes, x)
	})
	for _, request := range [][]string{{"BLPOP", near, far, "0"}, {"BLPOP", single, "0"}, {"BLMOVE", moved, twinOf(moved), "LEFT", "LEFT", "0"}} {
		v.run(&v.listeners, request[0]+" "+request[1], func(o *observer) {
			for {
				reply, x := o.call("", request)
				if v.ctx.Err() != nil {
					return
				}
				x.value = string(reply.Str)
				if len(reply.Elems) == 2 {
					x.value = string(reply.Elems[1].Str)
				}
				if x.outcome == acked.Acknowledged && x.value == "" {
					o.reject(reply)
					continue
				}
				observe(o.observations, &o.pops, x)
			}
		})
	}
}
