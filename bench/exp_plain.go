//go:build linux

package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/bench/turns"
	"kvorum/programs/loadgen"
	"kvorum/programs/loadgen/drive"
)

// The port cluster-plain-port, beside the ordinary port of the same nodes. The peer has no such port.

// startPlainRing starts a cluster whose nodes have plain ports, and returns the nodes with the addresses of these ports.
func (r *run) startPlainRing(masters int) (plain []*launch.Server, err error) {
	if err := r.stop(); err != nil {
		return nil, err
	}
	var ports []string
	ring, err := launch.StartRingWith(r.ctx, r.side, masters, func() ([]string, error) {
		port, err := launch.FreePort()
		ports = append(ports, port)
		return []string{"--cluster-plain-port", port}, err
	})
	if err != nil {
		return nil, err
	}
	r.ring, r.srv = ring, ring.Nodes[0]
	r.log.add(fmt.Sprintf("%s: a cluster of %d masters with cluster-plain-port", launch.DisplayPath(r.side.Binary), masters))
	for i, n := range ring.Nodes {
		plain = append(plain, &launch.Server{Process: n.Process, Addr: net.JoinHostPort("127.0.0.1", ports[i]), Port: ports[i]})
	}
	return plain, nil
}

func plainOwnScenario() *scenario {
	const bursts = 15
	return &scenario{
		name: "plain-own",
		doc:  fmt.Sprintf("GET at the plain port and at the ordinary port of a node that serves all slots, in %d short bursts in turn, %d clients; medians of the ratios", bursts, stdClients),
		secs: 13,
		rows: []row{
			{"p1", "GET of the node's own keys, P=1: plain port / ordinary port", "×", []must{{kind: oursAtLeast, bound: 0.97}}},
			{"p16", "GET of the node's own keys, P=16: plain port / ordinary port", "×", nil},
		},
		run: func(r *run) error {
			if r.side.Name == sidePeer {
				return nil
			}
			plain, err := r.startPlainRing(1)
			if err != nil {
				return err
			}
			if _, err := turns.Burst(r.ctx, "set", r.srv.Addr, loadDepth); err != nil {
				return err
			}
			addrs := []string{plain[0].Addr, r.srv.Addr}
			for _, depth := range []int{1, 16} {
				_, ratios, err := turns.InTurn(r.opt.pick(bursts, bursts/5), func(port int) (float64, error) {
					return turns.Burst(r.ctx, "get", addrs[port], depth)
				})
				if err != nil {
					return err
				}
				r.set(fmt.Sprintf("p%d", depth), drive.Median(ratios))
			}
			return nil
		},
	}
}

func plainAnyScenario() *scenario {
	const masters, depth, bursts = 3, 16, 31
	tests := []string{"set", "get"}
	s := &scenario{
		name: "plain-any",
		doc: fmt.Sprintf("the generator of kvorum benchmark at the plain port of one of %d masters, or divided among all, and as a client that sends each master "+
			"only its own keys; %d short bursts in turn, %d clients, the same %d keys, pipeline %d; medians of the ratios", masters, bursts, stdClients, smallKeys, depth),
		secs: 85,
	}
	for _, test := range tests {
		musts := []must{{kind: oursAtLeast, bound: 0.6}}
		s.rows = append(s.rows, row{test, test + " of any keys, P=16: one plain port / a client that knows the slots", "×", musts},
			row{test + "-spread", test + " of any keys, P=16: all plain ports / a client that knows the slots", "×", musts})
	}
	s.run = func(r *run) error {
		if r.side.Name == sidePeer {
			return nil
		}
		plain, err := r.startPlainRing(masters)
		if err != nil {
			return err
		}
		own, err := r.fillRing(plain[0])
		if err != nil {
			return err
		}
		for _, line := range s.rows {
			test, spread := strings.CutSuffix(line.figure, "-spread")
			if !r.wants(line.figure) {
				continue
			}
			_, ratios, err := turns.InTurn(r.opt.pick(bursts, 1), func(way int) (float64, error) {
				var loads []*load.Load
				for i, node := range r.ring.Nodes {
					l := &load.Load{
						Addr: plain[0].Addr, Conns: (stdClients + i) / masters, Depth: depth, Request: loadgen.Words(test, stdValueSize),
						Keys: drive.Keys{Count: smallKeys, Seed: rand.Uint64()}, Duration: 300 * time.Millisecond,
					}
					if way == 1 {
						l.Addr, l.Keys.Among = node.Addr, own[i]
					} else if spread {
						l.Addr = plain[i].Addr
					}
					loads = append(loads, l)
				}
				return r.together(loads)
			})
			if err != nil {
				return err
			}
			r.set(line.figure, drive.Median(ratios))
		}
		return nil
	}
	return s
}

// fillRing stores smallKeys keys by way of a plain port, and returns the numbers of the keys that each node of the cluster has.
func (r *run) fillRing(plain *launch.Server) (own [][]uint64, err error) {
	fill := &load.Load{
		Addr: plain.Addr, Conns: 4, Depth: loadDepth, Request: loadgen.Words("set", stdValueSize),
		Keys: drive.Keys{Count: smallKeys, InOrder: true}, Total: smallKeys,
	}
	if _, err := fill.Run(r.ctx); err != nil {
		return nil, err
	}
	for _, node := range r.ring.Nodes {
		keys, err := node.Do("KEYS", "key:*")
		if err != nil {
			return nil, err
		}
		var numbers []uint64
		for _, key := range strings.Fields(keys) {
			n, err := strconv.ParseUint(strings.TrimPrefix(key, "key:"), 10, 64)
			if err != nil {
				return nil, err
			}
			numbers = append(numbers, n)
		}
		own = append(own, numbers)
	}
	return own, nil
}

// together sends loads at the same time, and returns the sum of their requests per second.
func (r *run) together(loads []*load.Load) (sum float64, err error) {
	results, errs := make([]*load.Result, len(loads)), make([]error, len(loads))
	var all sync.WaitGroup
	for i, l := range loads {
		all.Go(func() { results[i], errs[i] = l.Run(r.ctx) })
	}
	all.Wait()
	if err := errors.Join(errs...); err != nil {
		return 0, err
	}
	for _, res := range results {
		sum += res.Rate()
	}
	return sum, nil
}
