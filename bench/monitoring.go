//go:build linux

package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"time"

	"kvorum/bench/launch"
)

// What metrics, COMMANDLOG, HOTKEYS and the dashboard cost.

func monitoring(r *run) {
	sides := r.prepare(r.kvorumAnd(), func(s *side) {
		s.srv = r.start(s.Program, "--metrics-port", r.freePort())
		r.fill(s.srv, setRequest, usualKeys)
	})
	sides = against(sides, sides[0].asBaseline("without it"))
	gets := func(s *side) metrics { return r.rate(r.burst(s.srv, getRequest, 16, usualKeys)) }
	r.compare("GET, P=16, with `/metrics` scraped ten times a second", longBursts, sides, func(s *side) metrics {
		if s.role != baseline {
			url := "http://" + r.otherPort(s.srv, "metrics-port").Addr + "/metrics"
			defer r.every(100*time.Millisecond, func() { r.check(r.readUntil(url, "# TYPE")) })()
		}
		return gets(s)
	})
	const logsOff = "CONFIG SET commandlog-request-larger-than -1 commandlog-reply-larger-than -1"
	r.do(sides[0].srv, request(logsOff)...)
	for _, c := range []struct{ title, on, off string }{
		{"COMMANDLOG for large requests and replies", strings.ReplaceAll(logsOff, "-1", "1048576"), logsOff},
		{"HOTKEYS", "HOTKEYS START METRICS 2 CPU NET", "HOTKEYS STOP"},
		{"HOTKEYS and `SAMPLE 100`", "HOTKEYS START METRICS 2 CPU NET SAMPLE 100", "HOTKEYS STOP"},
	} {
		r.compare("GET, P=16, with "+c.title, longBursts, sides, func(s *side) metrics {
			if s.role != baseline {
				r.do(s.srv, request(c.on)...)
				defer r.do(s.srv, request(c.off)...)
			}
			return gets(s)
		})
	}
	r.scope(func() { r.dashboardSearch(sides) })
	r.dashboardOfCluster()
}

// readUntil reads a web page or a stream of events up to a line that has a text.
func (r *run) readUntil(url, text string) error {
	req, err := http.NewRequestWithContext(r.ctx, http.MethodGet, url, nil)
	r.check(err)
	reply, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	for lines := bufio.NewReader(reply.Body); ; {
		if line, err := lines.ReadString('\n'); err != nil || strings.Contains(line, text) {
			return err
		}
	}
}

// startDashboard returns the URL of a dashboard that has found the deployment of a side.
func (r *run) startDashboard(s *side) string {
	addr := "127.0.0.1:" + r.freePort()
	p := r.daemon(r.command(s.Binary, "dashboard", "--connect", s.srv.Addr, "--listen", addr))
	r.check(p.Await(r.ctx, time.Minute, func() error { return r.readUntil("http://"+addr+"/api/stream", `"ready":true`) }))
	return "http://" + addr
}

// searcher returns a function that asks for the next slice of a search, as the page does. A search that has ended begins again.
func (r *run) searcher(origin, pattern string) (next func() (found bool)) {
	var cursors json.RawMessage
	return func() bool {
		body, err := json.Marshal(map[string]any{"mode": "list", "pattern": pattern, "cursors": cursors})
		r.check(err)
		req, err := http.NewRequestWithContext(r.ctx, http.MethodPost, origin+"/api/search", bytes.NewReader(body))
		r.check(err)
		req.Header.Set("Origin", origin)
		reply, err := http.DefaultClient.Do(req)
		r.check(err)
		var slice struct {
			Keys           []any
			Cursors, Error json.RawMessage
			Done           bool
		}
		r.check(errors.Join(json.NewDecoder(reply.Body).Decode(&slice), reply.Body.Close()))
		r.require(slice.Error == nil, "the search has failed: %s", slice.Error)
		cursors = slice.Cursors
		if slice.Done {
			cursors = nil
		}
		return len(slice.Keys) > 0
	}
}

// dashboardSearch measures a search on all sides but the last, which is the baseline.
func (r *run) dashboardSearch(sides []*side) {
	const title = "dashboard search in 2 M keys"
	searched, origins := sides[:len(sides)-1], map[*side]string{}
	for _, s := range searched {
		r.fill(s.srv, setRequest, 2_000_000)
		origins[s] = r.startDashboard(s)
	}
	r.compare(title, longRuns, searched, func(s *side) metrics {
		return metrics{cost("first results if one in 10 000 matches", timed(func() { r.await(r.searcher(origins[s], "key:*0000")) }), "s")}
	})
	r.compare(title, longRuns, sides, func(s *side) metrics {
		if s.role != baseline {
			next := r.searcher(origins[s], "*no key has this*")
			defer r.every(time.Millisecond, func() { next() })()
		}
		return r.probeP99(s.srv)
	})
}

func (r *run) dashboardOfCluster() {
	sides := r.prepare(r.kvorumAnd(r.kvorum("without it")), func(s *side) {
		r.startCluster(s, masters)
		if s.role != baseline {
			r.startDashboard(s)
		}
		r.pause(r.span(3 * time.Second))
	})
	r.compareAtOnce("an idle cluster node that the dashboard monitors", longRuns, sides, func(s *side) metrics { return metrics{r.cpuShare(s.srv, 3*time.Second)} })
}

// introspection measures the commands that monitoring sends.
func introspection(r *run) {
	sides := r.startFilled(r.withDefaultPeers())
	for _, s := range sides {
		for _, c := range usualCommands { // each gets its lines in INFO
			r.fill(s.srv, request(c.command), 1000)
		}
	}
	for _, command := range []string{"INFO", "INFO everything", "CLIENT LIST", "CONFIG GET maxmemory", "CONFIG SET hz 10"} {
		r.compare(command, longBursts, sides, func(s *side) metrics {
			l := r.burst(s.srv, request(command), 10, usualKeys)
			l.Conns = 8
			return r.rateAndCPU([]*launch.Server{s.srv}, l)[1:]
		})
	}
}
