//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/turns"
	"kvorum/programs/loadgen/drive"
	"kvorum/proxy/codis"
)

// Pools that place keys by slots beside a pool of fixed servers. Each has several servers: with one, a fixed pool would hash no key.

func proxySlotsScenario() *scenario {
	const bursts, depth, masters = 31, 20, 2
	kinds, tests := []string{"codis", "cluster"}, []string{"set", "get"}
	s := &scenario{
		name: "proxy-slots",
		doc: fmt.Sprintf("kvorum proxy with the slots of Codis, with those of a cluster and with a fixed pool, each in front of %d servers; "+
			"%d short bursts in turn, %d clients, pipeline %d; medians of the ratios", masters, bursts, stdClients, depth),
		secs: 85,
	}
	for _, kind := range kinds {
		for _, test := range tests {
			s.rows = append(s.rows, row{kind + "-" + test, fmt.Sprintf("%s through a proxy, P=%d: %s / fixed pool", test, depth, kind), "×", []must{{kind: oursAtLeast, bound: 0.95}}})
		}
	}
	s.run = func(r *run) (err error) {
		if r.side.Name == sidePeer {
			return nil
		}
		if _, err := r.startPlainRing(masters); err != nil {
			return err
		}
		var servers []*launch.Server
		proxies := map[string]*launch.Server{}
		defer func() {
			for _, p := range proxies {
				err = firstError(err, p.Stop())
			}
			for _, s := range servers {
				err = firstError(err, s.Stop())
			}
		}()
		for range masters {
			s, err := launch.StartServer(r.ctx, r.side, nil)
			if err != nil {
				return err
			}
			servers = append(servers, s)
		}
		for kind, start := range map[string]func() (*launch.Server, error){
			"fixed": func() (*launch.Server, error) { return r.launchProxy(r.side, []string{"proxy"}, servers, "") },
			"cluster": func() (*launch.Server, error) {
				return r.launchProxy(r.side, []string{"proxy"}, r.ring.Nodes, "cluster: true")
			},
			"codis": func() (*launch.Server, error) { return r.launchCodisProxy(servers) },
		} {
			p, err := start()
			if err != nil {
				return err
			}
			proxies[kind] = p
		}
		for _, kind := range kinds {
			for _, test := range tests {
				if !r.wants(kind + "-" + test) {
					continue
				}
				_, ratios, err := turns.InTurn(r.opt.pick(bursts, bursts/5), func(way int) (float64, error) {
					return turns.Burst(r.ctx, test, proxies[[]string{kind, "fixed"}[way]].Addr, depth)
				})
				if err != nil {
					return err
				}
				r.set(kind+"-"+test, drive.Median(ratios))
			}
		}
		return nil
	}
	return s
}

// launchCodisProxy starts a proxy for Codis, and divides its slots among servers, as a dashboard would.
func (r *run) launchCodisProxy(servers []*launch.Server) (*launch.Server, error) {
	port, err := launch.FreePort()
	if err != nil {
		return nil, err
	}
	admin := "127.0.0.1:" + port
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	return launch.StartProcess(r.ctx, r.side, func(port, dir string) ([]string, error) {
		go fillAndStart(ctx, admin, codis.Auth("bench", "", codis.Token("bench", "127.0.0.1:"+port, admin)), servers)
		file, text := filepath.Join(dir, "proxy.toml"), fmt.Sprintf("product_name = 'bench'\nadmin_addr = '%s'\nproxy_addr = '127.0.0.1:%s'\n", admin, port)
		return []string{"proxy", "-o", filepath.Join(dir, "proxy.log"), file}, os.WriteFile(file, []byte(text), 0o600)
	})
}

// fillAndStart tells the admin port of a proxy its slots and lets it start. It tries until this succeeds or ctx ends.
func fillAndStart(ctx context.Context, admin, auth string, servers []*launch.Server) {
	var slots []codis.Slot
	for id := range codis.SlotCount {
		slots = append(slots, codis.Slot{ID: id, Master: servers[id%len(servers)].Addr})
	}
	body, _ := json.Marshal(slots) // slots have a JSON
	put := func(route string) bool {
		request, _ := http.NewRequestWithContext(ctx, http.MethodPut, "http://"+admin+"/api/proxy/"+route+"/"+auth, bytes.NewReader(body)) // the URL is good
		reply, err := codis.Client().Do(request)
		return err == nil && reply.Body.Close() == nil && reply.StatusCode == http.StatusOK
	}
	for ctx.Err() == nil && !(put("fillslots") && put("start")) {
		time.Sleep(10 * time.Millisecond)
	}
}
