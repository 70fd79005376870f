//go:build linux

package main

import (
	"crypto/sha1"
	"fmt"
	"math/rand/v2"
	"slices"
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
)

// loopsRow is a workload. In its commands, each # is a random key, and = is the last one again.
type loopsRow struct {
	title    string
	commands []string
	aof      bool
}

func loopsRows() []loopsRow {
	call := func(script string) []string { return []string{fmt.Sprintf("EVALSHA %x 1 #", sha1.Sum([]byte(script)))} }
	return []loopsRow{
		{title: "SET and GET", commands: []string{"SET # " + usualValue, "GET #"}},
		{title: "MULTI, INCR, EXPIRE, EXEC", commands: []string{"MULTI", "INCR #", "EXPIRE = 60", "EXEC"}},
		{title: "A script with declared keys", commands: call(declaringScript)},
		{title: "MGET of 20 keys", commands: []string{"MGET" + strings.Repeat(" #", 20)}},
		{title: "GET of one key", commands: []string{"GET hot"}},
		{title: "LPUSH and RPOP of one queue, AOF", commands: []string{"LPUSH queue " + usualValue, "RPOP queue"}, aof: true},
		{title: "ZINCRBY and ZREVRANK of one leaderboard", commands: []string{"ZINCRBY board 1 #", "ZREVRANK board #"}},
		{title: "A script that derives a key", commands: call(derivingScript)},
		{title: "GETs, and 5 % of such scripts", commands: append(slices.Repeat([]string{"GET #"}, 19), call(derivingScript)...)},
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
		r.scope(func() { r.compareLoops(&row) })
	}
}

func (r *run) compareLoops(row *loopsRow) {
	sides := r.kvorumAnd(r.kvorum("one event loop"))
	for _, s := range sides {
		flags := []string{"--io-threads", "2"}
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

	var prepared load.Prepared
	for range loopsPipelines {
		prepared.Add(row.pipeline())
	}
	r.compare(row.title, loopsRounds, sides, func(s *side) figures {
		perSecond, err := prepared.Run(s.srv.Addr, loopsConns, r.span(150*time.Millisecond))
		r.check(err)
		r.require(r.info(s.srv, "stats")["total_error_replies"] == "0", "%s has replied with errors", s.Name)
		return figures{requestRate(perSecond * loopsDepth)}
	})
}
