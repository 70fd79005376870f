package quorum

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/internal/relay"
	"kvorum/internal/wait"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

const roundTrip = 200 * time.Millisecond

// delayed returns a port that leads to another one, a roundTrip away.
func delayed(t *testing.T, port int) string {
	return strconv.Itoa(relay.Start(t, fmt.Sprint("127.0.0.1:", port), relay.Options{Delay: roundTrip / 2}).Port())
}

// keepIncrementing has clients increment a key several times in each roundTrip, until they get another reply than a number. The returned
// function waits for that, and returns how many increments were acknowledged.
func (m *member) keepIncrementing(key string) (total func() int64) {
	const clients = 8
	var writers sync.WaitGroup
	var acknowledged atomic.Int64
	turns := time.Tick(roundTrip / clients)
	for range clients {
		writers.Go(func() {
			for range turns {
				if _, err := strconv.Atoi(m.ask("INCR " + key)); err != nil {
					return
				}
				acknowledged.Add(1)
			}
		})
	}
	return func() int64 {
		writers.Wait()
		return acknowledged.Load()
	}
}

// Replication, elections and migrations all pass a relay. The cluster bus does not.
func TestNodesInDifferentRegions(t *testing.T) {
	t.Parallel()
	var all group
	for range 6 {
		port := peer.ReservePort(t)
		far := delayed(t, port)
		args := slices.Concat(longTimeout, asNode(t, 600000), []string{"--cluster-announce-port", far, "--replica-announce-port", far})
		all = append(all, asMember(deploy.Spec{Ours: true, Port: port}.Server(t, args...)))
	}
	source, target := all[:3], all[3:]
	source[0].await("CLUSTER ADDSLOTSRANGE 0 8191", "OK")
	target[0].await("CLUSTER ADDSLOTSRANGE 8192 16383", "OK")
	for i, m := range all {
		m.want(fmt.Sprint("CLUSTER SET-CONFIG-EPOCH ", i+1), "OK")
		for _, other := range all[:i] {
			m.meet(other)
		}
	}
	for _, g := range []group{source, target} {
		for _, m := range g[1:] {
			m.await("CLUSTER REPLICATE "+g[0].id(), "OK")
		}
	}
	source.awaitWhole()
	target.awaitWhole()
	source[0].await("SET b 1", "OK") // slot 3300

	increments := source[0].keepIncrementing("{b}n")
	source[0].want("CLUSTER MIGRATESLOTS SLOTSRANGE 3300 3300 NODE "+target[0].id(), "OK")
	wait.For(t, "the slot has moved", func() bool {
		job := source[0].ask("CLUSTER GETSLOTMIGRATIONS")
		if strings.Contains(job, "state failed") {
			t.Fatal(job, source[0].Log(), target[0].Log())
		}
		return strings.Contains(job, "state success")
	}, source[0].explain)
	target[0].want(fmt.Sprint("DECRBY {b}n ", increments()), "0")
	target[0].want("INCR b", "2")

	target[1].want("CLUSTER FAILOVER", "OK")
	target[1].await("GET b", "2")
	target.awaitWhole().want("INCR b", "3")

	target[1].must(target[1].Kill())
	target[2].want("CLUSTER FAILOVER TAKEOVER", "OK")
	target[2].await("GET b", "3")
	target[2].want("INCR b", "4")
}
