//go:build linux

package main

import (
	"fmt"
	"slices"
	"strings"

	"kvorum/bench/load"
)

// What applications do besides GET and SET. endpoints.go has the deployments on which it is measured.

// pattern is the work of some clients.
type pattern struct {
	title string
	// prepare connects the clients. In each round all jobs run at the same time, and make so many operations together.
	prepare func(e *endpoint) (jobs []func(), operations int)
}

var (
	message      = strings.Repeat("v", 100)
	largeMessage = strings.Repeat("v", 100_000)
)

// appPatterns returns the patterns that are measured everywhere.
func appPatterns() []pattern {
	toChannel := func(subscribers, depth, batches int) broadcast {
		return broadcast{subscribers, depth, batches, "SUBSCRIBE news", "PUBLISH news " + message}
	}
	return []pattern{
		{"PUBLISH to 1 subscriber, P=16", toChannel(1, 16, 1500).prepare},
		{"PUBLISH to 10 subscribers", toChannel(10, 1, 800).prepare},
		{"PUBLISH to 1000 subscribers, P=16", toChannel(1000, 16, 10).prepare},
		{"PUBLISH of 100 KB to 10 subscribers", broadcast{10, 1, 60, "SUBSCRIBE news", "PUBLISH news " + largeMessage}.prepare},
		{"SPUBLISH to 50 subscribers, P=16", broadcast{50, 16, 150, "SSUBSCRIBE news", "SPUBLISH news " + message}.prepare},
		{"PUBLISH among 1000 patterns `room:N:*`, P=16", amongPatterns("room:%v:*")},
		{"PUBLISH among 1000 patterns `*:N:x`, P=16", amongPatterns("*:%v:x")},
		{"PUBLISH among 1000 patterns `*:N:*`, P=16", amongPatterns("*:%v:*")},
		{"SET with keyspace events to 2 subscribers, P=16", keyspaceEvents},
		{"a job by LPUSH and BRPOP, 32 workers", jobQueues{1, 32, 3200, listJob, takeByPop}.prepare},
		{"a job by LPUSH and BRPOP, 500 queues", jobQueues{500, 1, 3000, listJob, takeByPop}.prepare},
		{"a job by LPUSH, BLMOVE and LREM, 32 workers", jobQueues{1, 32, 3200, listJob, takeByMove("busy")}.prepare},
		{"a job by LPUSH, BLMOVE and LREM, 500 workers with a list each", jobQueues{1, 500, 2000, listJob, takeByMove("busy:WORKER")}.prepare},
		{"a job by XADD, XREADGROUP and XACK, 32 workers", jobQueues{1, 32, 1600, streamJob, takeByGroup}.prepare},
		{"a job by XADD, XREADGROUP and XACK, 500 workers", jobQueues{1, 500, 1000, streamJob, takeByGroup}.prepare},
		{"WATCH, GET; MULTI, SET, EXEC", optimisticLocking},
		{"GET with tracking, 10 % SET", clientSideCaching},
		{"connect, SELECT, GET, close", shortConnections},
	}
}

// hugeBroadcast is too large to be measured everywhere.
var hugeBroadcast = pattern{"PUBLISH to 10 000 subscribers", broadcast{10_000, 1, 5, "SUBSCRIBE news", "PUBLISH news " + message}.prepare}

// repeat returns a job that calls step so many times.
func repeat(times int, step func(i int)) func() {
	return func() {
		for i := range times {
			step(i)
		}
	}
}

// broadcast is one client that sends batches of depth requests, each of which gives all subscribers a message. An operation is a
// message that has arrived.
type broadcast struct {
	subscribers, depth, batches int
	subscribe, publish          string
}

func (b broadcast) prepare(e *endpoint) (jobs []func(), operations int) {
	subscribers, batches := e.size(b.subscribers), e.size(b.batches)
	for range subscribers {
		c := e.client(b.subscribe)
		jobs = append(jobs, repeat(batches*b.depth, func(int) {
			_, err := c.Skip()
			e.checkFast(err)
		}))
	}
	publisher, batch := e.client(), load.BatchOf(slices.Repeat([]string{b.publish}, b.depth)...)
	return append(jobs, repeat(batches, func(int) { e.checkFast(publisher.Do(batch)) })), subscribers * batches * b.depth
}

// amongPatterns is a broadcast to one of many patterns of a format.
func amongPatterns(format string) func(*endpoint) ([]func(), int) {
	return func(e *endpoint) ([]func(), int) {
		const clients, each = 50, 20
		for n := range e.size(clients) {
			var subscriptions []string
			for i := range each {
				subscriptions = append(subscriptions, "PSUBSCRIBE "+fmt.Sprintf(format, n*each+i))
			}
			e.client(subscriptions...)
		}
		return broadcast{1, 16, 150, "PSUBSCRIBE " + fmt.Sprintf(format, "all"), "PUBLISH room:all:x " + message}.prepare(e)
	}
}

func keyspaceEvents(e *endpoint) ([]func(), int) {
	e.configure("notify-keyspace-events", "EA")
	return broadcast{2, 16, 1000, "PSUBSCRIBE __keyevent@0__:*", "SET key " + message}.prepare(e)
}

// jobQueues is four producers, and workers that block until their queue has a job. An operation is a job. In commands, QUEUE and
// WORKER stand for numbers.
type jobQueues struct {
	queues, workersEach int
	jobs                int // in a round
	kind                queueKind
	take                func(e *endpoint, c *load.Skimmer, names *strings.Replacer) func()
}

// queueKind has the commands that make a queue, and the one that adds a job.
type queueKind struct {
	create []string
	add    string
}

var (
	listJob   = queueKind{nil, "LPUSH jobs:QUEUE " + message}
	streamJob = queueKind{[]string{"XGROUP CREATE jobs:QUEUE workers $ MKSTREAM"}, "XADD jobs:QUEUE * body " + message}
)

func (q jobQueues) prepare(e *endpoint) (jobs []func(), operations int) {
	const producers = 4
	queues, workersEach := e.size(q.queues), e.size(q.workersEach)
	perWorker := max(e.size(q.jobs)/(queues*workersEach), 1)
	var adds []load.Batch
	for queue := range queues {
		for _, create := range q.kind.create {
			e.client(queueNames(queue, 0).Replace(create))
		}
		adds = append(adds, load.BatchOf(queueNames(queue, 0).Replace(q.kind.add)))
		for worker := range workersEach {
			take := q.take(e, e.client(), queueNames(queue, worker))
			jobs = append(jobs, repeat(perWorker, func(int) { take() }))
		}
	}
	operations = queues * workersEach * perWorker
	for n := range producers {
		c, from, to := e.client(), operations*n/producers, operations*(n+1)/producers
		jobs = append(jobs, repeat(to-from, func(i int) { e.checkFast(c.Do(adds[(from+i)%queues])) }))
	}
	return jobs, operations
}

func queueNames(queue, worker int) *strings.Replacer {
	return strings.NewReplacer("QUEUE", fmt.Sprint(queue), "WORKER", fmt.Sprint(worker))
}

func takeByPop(e *endpoint, c *load.Skimmer, names *strings.Replacer) func() {
	return e.inTurn(c, load.BatchOf(names.Replace("BRPOP jobs:QUEUE 0")))
}

// takeByMove keeps a job in a list while the worker has it.
func takeByMove(list string) func(*endpoint, *load.Skimmer, *strings.Replacer) func() {
	return func(e *endpoint, c *load.Skimmer, names *strings.Replacer) func() {
		return e.inTurn(c, load.BatchOf(names.Replace("BLMOVE jobs:QUEUE "+list+" RIGHT LEFT 0")), load.BatchOf(names.Replace("LREM "+list+" 1 "+message)))
	}
}

func takeByGroup(e *endpoint, c *load.Skimmer, names *strings.Replacer) func() {
	read, ack := load.BatchOf(names.Replace("XREADGROUP GROUP workers worker:WORKER COUNT 1 BLOCK 0 STREAMS jobs:QUEUE >")), names.Replace("XACK jobs:QUEUE workers ")
	return func() {
		e.checkFast(c.Do(read))
		e.checkFast(c.Do(load.BatchOf(ack + string(c.EntryID))))
	}
}

func optimisticLocking(e *endpoint) (jobs []func(), operations int) {
	const clients = 32
	times := e.size(150)
	for n := range clients {
		key := keyName(n)
		update := e.inTurn(e.client(), load.BatchOf("WATCH "+key, "GET "+key), load.BatchOf("MULTI", "SET "+key+" "+message, "EXEC"))
		jobs = append(jobs, repeat(times, func(int) { update() }))
	}
	return jobs, clients * times
}

func clientSideCaching(e *endpoint) (jobs []func(), operations int) {
	const clients, keys = 100, 200
	times := e.size(100)
	var gets, sets [keys]load.Batch
	for i := range keys {
		gets[i], sets[i] = load.BatchOf("GET "+keyName(i)), load.BatchOf("SET "+keyName(i)+" "+message)
	}
	for n := range clients {
		c := e.client("HELLO 3", "CLIENT TRACKING ON")
		jobs = append(jobs, repeat(times, func(i int) {
			requests := &gets
			if i%10 == 0 {
				requests = &sets
			}
			e.checkFast(c.Do(requests[(n*31+i*7)%keys]))
		}))
	}
	return jobs, clients * times
}

func shortConnections(e *endpoint) (jobs []func(), operations int) {
	const clients = 8
	times := e.size(200)
	if e.encrypted {
		times = e.size(20)
	}
	selectDB, get := load.BatchOf("SELECT 1"), load.BatchOf("GET key")
	job := repeat(times, func(int) {
		c := e.connect()
		e.inTurn(c, selectDB, get)()
		e.checkFast(load.Reset(c.Conn))
	})
	return slices.Repeat([]func(){job}, clients), clients * times
}
