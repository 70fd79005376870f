//go:build linux

package main

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"

	"kvorum/bench/launch"
	"kvorum/bench/turns"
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
	const masters, depth, rounds, requests = 3, 16, 11, 600_000
	tests := []string{"set", "get"}
	s := &scenario{
		name: "plain-any",
		doc: fmt.Sprintf("kvorum benchmark at the plain port of one of %d masters, or divided among all, and with --cluster, %d times in turn, %d clients, %d keys, pipeline %d; medians of the ratios",
			masters, rounds, stdClients, smallKeys, depth),
		secs: 60,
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
		for _, line := range s.rows {
			test, spread := strings.CutSuffix(line.figure, "-spread")
			if !r.wants(line.figure) {
				continue
			}
			_, ratios, err := turns.InTurn(r.opt.pick(rounds, 1), func(way int) (float64, error) {
				b := stdBench{test: test, depth: depth, keys: smallKeys, requests: requests, threads: masters, cluster: way == 1, byKvorum: true}
				if spread && !b.cluster {
					return r.spreadOver(plain, b)
				}
				res, err := b.run(r.ctx, r.opt.ours, [][]*launch.Server{plain, r.ring.Nodes}[way]...)
				return res.rps, err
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

// spreadOver divides the clients and the requests of a benchmark among servers, as a load balancer would. It returns the requests per
// second until the last part has ended.
func (r *run) spreadOver(servers []*launch.Server, b stdBench) (float64, error) {
	b.clients, b.requests, b.threads = stdClients/len(servers), b.requests/len(servers), 0
	rates, errs := make([]float64, len(servers)), make([]error, len(servers))
	var all sync.WaitGroup
	for i, s := range servers {
		all.Go(func() { rates[i], errs[i] = benchmarkFigure(r.ctx, r.opt.ours, b.args(s.Port), "rps") })
	}
	all.Wait()
	return slices.Min(rates) * float64(len(servers)), errors.Join(errs...)
}
