//go:build linux

package main

import (
	"crypto/sha1"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/bench/load"
	"kvorum/resp"
)

// What a second event loop gains.

const (
	declaringScript = "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('expire', KEYS[1], 60) end return n"
	derivingScript  = "local n = redis.call('incr', KEYS[1]) redis.call('hset', KEYS[1] .. ':job', 'n', n) return n"

	loopsConns     = 16
	loopsDepth     = 400
	loopsPipelines = 100
	loopsRounds    = 21 // many, because most of these ratios are near 1

	bystanderRate = 2000 // requests per second
)

// loopsRow is a workload. In its commands, each # is a random key, and = is the last one again.
type loopsRow struct {
	title    string
	commands []string
	aof      bool
	hotSpot  bool // the loops take turns, so a bystander's latency is measured, too
}

func loopsRows() []loopsRow {
	call := func(script string) []string { return []string{fmt.Sprintf("EVALSHA %x 1 #", sha1.Sum([]byte(script)))} }
	return []loopsRow{
		{title: "SET and GET", commands: []string{"SET # " + usualValue, "GET #"}},
		{title: "MULTI, INCR, EXPIRE, EXEC", commands: []string{"MULTI", "INCR #", "EXPIRE = 60", "EXEC"}},
		{title: "A script with declared keys", commands: call(declaringScript)},
		{title: "MGET of 20 keys", commands: []string{"MGET" + strings.Repeat(" #", 20)}},
		{title: "GET of one key", commands: []string{"GET hot"}, hotSpot: true},
		{title: "LPUSH and RPOP of one queue, AOF", commands: []string{"LPUSH queue " + usualValue, "RPOP queue"}, aof: true},
		{title: "ZINCRBY and ZREVRANK of one leaderboard", commands: []string{"ZINCRBY board 1 #", "ZREVRANK board #"}},
		{title: "A script that derives a key", commands: call(derivingScript)},
		{title: "GETs, and 5 % of such scripts", commands: append(slices.Repeat([]string{"GET #"}, 19), call(derivingScript)...), hotSpot: true},
	}
}

// pipeline returns loopsDepth requests.
func (row *loopsRow) pipeline() (requests []byte) {
	key := ""
	for i := range loopsDepth {
		words := strings.Fields(row.commands[i%len(row.commands)])
		for at, word := range words {
			if word == "#" {
				key = keyName(rand.IntN(usualKeys))
			}
			if word == "#" || word == "=" {
				words[at] = key
			}
		}
		requests = resp.AppendCommandStrings(requests, words...)
	}
	return requests
}

func secondLoop(r *run) {
	for _, row := range loopsRows() {
		var prepared load.Prepared
		for range loopsPipelines {
			prepared.Add(row.pipeline())
		}
		r.scope(func() {
			r.compare(row.title, loopsRounds, r.startLoops(&row, 2), func(s *side) metrics {
				return metrics{requestRate(r.sendPrepared(s, &prepared, 150*time.Millisecond))}
			})
		})
		if row.hotSpot {
			r.scope(func() { r.compareBystander(&row, &prepared, 2) })
			r.scope(func() { r.compareBystander(&row, &prepared, 8) })
		}
	}
}

// compareBystander adds the latency of clients that send single GETs of other keys meanwhile.
func (r *run) compareBystander(row *loopsRow, prepared *load.Prepared, loops int) {
	r.compare(fmt.Sprintf("%s, %d loops", row.title, loops), bursts, r.startLoops(row, loops), func(s *side) metrics {
		bystanders := r.probe(s.srv, getRequest)
		bystanders.Rate = bystanderRate
		seen := r.during(func() { r.sendPrepared(s, prepared, 400*time.Millisecond) }, bystanders)
		return metrics{percentile("a bystander's p99", seen, 99)}
	})
}

// startLoops returns the sides of kvorum with so many loops, and with one.
func (r *run) startLoops(row *loopsRow, loops int) []*side {
	sides := r.kvorumAnd(r.kvorum("one event loop"))
	for _, s := range sides {
		flags := []string{"--io-threads", strconv.Itoa(loops)}
		if s.role == baseline {
			flags[1] = "1"
		}
		if row.aof {
			flags = append(flags, "--appendonly", "yes", "--auto-aof-rewrite-percentage", "0", "--dir", r.tempDir(""))
		}
		s.srv = r.start(s.Program, flags...)
		r.do(s.srv, "SCRIPT", "LOAD", declaringScript)
		r.do(s.srv, "SCRIPT", "LOAD", derivingScript)
		r.do(s.srv, "SET", "hot", usualValue)
	}
	return sides
}

// sendPrepared returns the requests per second.
func (r *run) sendPrepared(s *side, prepared *load.Prepared, duration time.Duration) float64 {
	perSecond, err := prepared.Run(s.srv.Addr, loopsConns, r.span(duration))
	r.check(err)
	r.require(r.info(s.srv, "stats")["total_error_replies"] == "0", "%s has replied with errors", s.Name)
	return perSecond * loopsDepth
}
