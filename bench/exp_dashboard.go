//go:build linux

package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/bench/proc"
	"kvorum/internal/child"
	"kvorum/programs/loadgen/drive"
)

// This file measures kvorum dashboard while it watches servers of kvorum or of Redis.

const (
	searchedKeys      = 10_000_000
	quickSearchedKeys = 500_000
	dashboardLimit    = time.Minute
)

func dashboardScenario() *scenario {
	s := &scenario{
		name: "dashboard",
		doc: fmt.Sprintf("kvorum dashboard watches an idle cluster of three masters for 20 s (quick: 5 s), of which one is then killed; "+
			"then it searches a server with %d keys (quick: a twentieth) amid GETs", searchedKeys),
		secs: 100,
		rows: []row{
			{"cpu", "more CPU of a node that is watched", "%", []must{{kind: oursAtMost, bound: 0.1}}},
			{"seen", "a failed master is on the page after a node knows it", "s", []must{{kind: oursAtMost, bound: 1}}},
			{"first", "first keys if one in 10 000 matches", "s", []must{{kind: oursAtMost, bound: 1}}},
			{"p99", "p99 of GET during a search, to that without", "×", []must{{kind: oursAtMost, bound: 1.5}}},
		},
	}
	s.run = func(r *run) error {
		if r.wants("cpu", "seen") {
			if err := r.dashboardOfCluster(); err != nil {
				return err
			}
		}
		if r.wants("first", "p99") {
			return r.dashboardSearch()
		}
		return nil
	}
	return s
}

// webPage is a running dashboard.
type webPage struct {
	*child.Process
	origin string
}

// startDashboard starts a dashboard of the running server, and waits until it has found the deployment.
func (r *run) startDashboard() (*webPage, error) {
	port, err := launch.FreePort()
	if err != nil {
		return nil, err
	}
	r.log.add(launch.DisplayPath(r.opt.ours) + " dashboard --connect 127.0.0.1:PORT")
	p := &webPage{origin: "http://127.0.0.1:" + port}
	cmd := exec.CommandContext(r.ctx, r.opt.ours, "dashboard", "--connect", r.srv.Addr, "--listen", "127.0.0.1:"+port)
	if p.Process, err = child.Start(cmd, &child.Log{}); err != nil {
		return nil, err
	}
	if err := p.Await(r.ctx, dashboardLimit, func() error { return p.awaitText(r.ctx, `"ready":true`) }); err != nil {
		p.End(dashboardLimit, false)
		return nil, err
	}
	return p, nil
}

// awaitText returns when an event of the page's stream has a text.
func (p *webPage) awaitText(ctx context.Context, text string) error {
	ctx, cancel := context.WithTimeout(ctx, dashboardLimit)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, p.origin+"/api/stream", nil)
	if err != nil {
		return err
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	for events := bufio.NewReader(answer.Body); ; {
		if line, err := events.ReadString('\n'); err != nil || strings.Contains(line, text) {
			return err
		}
	}
}

// search asks for slices of a search, as the page does, until one has keys. A search that has ended begins again.
func (p *webPage) search(ctx context.Context, pattern string) error {
	var cursors json.RawMessage
	for {
		body, _ := json.Marshal(map[string]any{"mode": "list", "pattern": pattern, "cursors": cursors}) // the cursors are JSON already
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, p.origin+"/api/search", bytes.NewReader(body))
		if err != nil {
			return err
		}
		request.Header.Set("Origin", p.origin)
		answer, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		var slice struct {
			Keys           []any
			Cursors, Error json.RawMessage
			Done           bool
		}
		if err := errors.Join(json.NewDecoder(answer.Body).Decode(&slice), answer.Body.Close()); err != nil || len(slice.Keys) > 0 {
			return err
		}
		if slice.Error != nil {
			return fmt.Errorf("the search has failed: %s", slice.Error)
		}
		if cursors = slice.Cursors; slice.Done {
			cursors = nil
		}
	}
}

func (r *run) dashboardOfCluster() (err error) {
	if r.ring, err = launch.StartRing(r.ctx, r.side, 3, "--cluster-node-timeout", "5000"); err != nil {
		return err
	}
	r.srv = r.ring.Nodes[0]
	percent := func() (float64, error) {
		const settle = 5 * time.Second // servers do less when they have been idle for some seconds
		errSettle := r.pause(settle)
		before, errBefore := proc.ThreadsCPU(r.srv.Pid())
		span := r.opt.secs(20, 5)
		errPause := r.pause(span)
		after, errAfter := proc.ThreadsCPU(r.srv.Pid())
		return 100 * float64(after-before) / float64(span), errors.Join(errSettle, errBefore, errPause, errAfter)
	}
	alone, err := percent()
	if err != nil {
		return err
	}
	p, err := r.startDashboard()
	if err != nil {
		return err
	}
	defer p.End(dashboardLimit, false)
	watched, err := percent()
	if err != nil {
		return err
	}
	r.set("cpu", watched-alone)

	var shownAt time.Time
	shown := make(chan error, 1)
	go func() {
		err := p.awaitText(r.ctx, `"failed":true`)
		shownAt = time.Now()
		shown <- err
	}()
	err = errors.Join(r.ring.Nodes[2].Kill(), r.srv.Await(r.ctx, dashboardLimit, func() error {
		for _, n := range r.ring.Nodes[:2] {
			if nodes, _ := n.Do("CLUSTER", "NODES"); strings.Contains(nodes, "fail ") { // a node that does not answer is asked again
				return nil
			}
		}
		return errors.New("no node counts the master as failed")
	}))
	knownAt := time.Now()
	err = errors.Join(err, <-shown)
	r.set("seen", max(shownAt.Sub(knownAt).Seconds(), 0))
	return err
}

func (r *run) dashboardSearch() error {
	count := r.opt.pick(searchedKeys, quickSearchedKeys)
	if err := r.start(); err != nil {
		return err
	}
	if err := r.loadKeys(count); err != nil {
		return err
	}
	p, err := r.startDashboard()
	if err != nil {
		return err
	}
	defer p.End(dashboardLimit, false)
	began := time.Now()
	limited, cancel := context.WithTimeout(r.ctx, dashboardLimit)
	defer cancel()
	if err := p.search(limited, "key:*0000"); err != nil {
		return err
	}
	r.set("first", time.Since(began).Seconds())

	gets := r.probe([]string{"GET", "key:" + drive.Random}, drive.Keys{Count: uint64(count)}, r.opt.secs(5, 1))
	idle, err := r.open(gets)
	if err != nil {
		return err
	}
	searching, end := context.WithCancel(r.ctx)
	ended := make(chan error)
	go func() { ended <- p.search(searching, "*no key has this*") }()
	busy, err := r.open(gets)
	end()
	if errSearch := <-ended; err != nil || !errors.Is(errSearch, context.Canceled) {
		return errors.Join(err, errSearch)
	}
	r.set("p99", load.Usec(&busy.Hist, 99)/load.Usec(&idle.Hist, 99))
	return nil
}
