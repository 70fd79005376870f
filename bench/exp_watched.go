//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/bench/turns"
	"kvorum/programs/loadgen/drive"
)

// The scenario watched measures what metrics-port, COMMANDLOG and HOTKEYS cost. The peer has none of the three.

// scrapeEvery is the pause between two reads of the page: 1/150 of Prometheus's usual interval, so that each burst meets several reads.
const scrapeEvery = 100 * time.Millisecond

func watchedScenario() *scenario {
	const bursts, depth = 15, 16
	return &scenario{
		name: "watched",
		doc:  fmt.Sprintf("GET while a server is watched and while it is not, in %d short bursts in turn, %d clients, pipeline %d; medians of the ratios", bursts, stdClients, depth),
		secs: 25,
		rows: []row{
			{"metrics", "GET, P=16: metrics-port read ten times a second / never", "×", []must{{kind: oursAtLeast, bound: 0.97}}},
			{"commandlog", "GET, P=16: logs of large commands on / off", "×", []must{{kind: oursAtLeast, bound: 0.98}}},
			{"hotkeys", "GET, P=16: HOTKEYS counts every command / none", "×", nil},
			{"hotkeys-sampled", "GET, P=16: HOTKEYS with SAMPLE 100 / none", "×", nil},
		},
		run: func(r *run) error {
			if r.side.Name == sidePeer {
				return nil
			}
			port, err := launch.FreePort()
			if err == nil {
				err = r.start("--metrics-port", port)
			}
			if err == nil {
				_, err = turns.Burst(r.ctx, "set", r.srv.Addr, loadDepth)
			}
			burst := func() (float64, error) { return turns.Burst(r.ctx, "get", r.srv.Addr, depth) }
			const logsOff = "CONFIG SET commandlog-request-larger-than -1 commandlog-reply-larger-than -1"
			for _, way := range []struct {
				figure             string
				watched, unwatched func() (float64, error)
			}{
				{"metrics", func() (float64, error) { return whileScraped(r.ctx, port, burst) }, burst},
				{"commandlog", burst, r.between(logsOff, burst, strings.ReplaceAll(logsOff, "-1", "1048576"))},
				{"hotkeys", r.between("HOTKEYS START METRICS 2 CPU NET", burst, "HOTKEYS STOP"), burst},
				{"hotkeys-sampled", r.between("HOTKEYS START METRICS 2 CPU NET SAMPLE 100", burst, "HOTKEYS STOP"), burst},
			} {
				if err != nil || !r.wants(way.figure) {
					continue
				}
				var ratios []float64
				_, ratios, err = turns.InTurn(r.opt.pick(bursts, bursts/5), func(i int) (float64, error) {
					return [](func() (float64, error)){way.watched, way.unwatched}[i]()
				})
				if err == nil {
					r.set(way.figure, drive.Median(ratios))
				}
			}
			return err
		},
	}
}

// between returns a measurement that runs between two commands.
func (r *run) between(before string, measure func() (float64, error), after string) func() (float64, error) {
	return func() (float64, error) {
		if _, err := r.command(strings.Fields(before)...); err != nil {
			return 0, err
		}
		figure, err := measure()
		_, afterErr := r.command(strings.Fields(after)...)
		return figure, firstError(err, afterErr)
	}
}

// whileScraped measures while the page of a metrics-port is read again and again.
func whileScraped(ctx context.Context, port string, measure func() (float64, error)) (float64, error) {
	ctx, stop := context.WithCancel(ctx)
	scraped := make(chan error)
	go func() {
		for {
			reply, err := http.Get("http://127.0.0.1:" + port + "/metrics")
			if err == nil {
				_, err = io.Copy(io.Discard, reply.Body)
				err = firstError(err, reply.Body.Close())
			}
			if err != nil || load.Pause(ctx, scrapeEvery) != nil {
				scraped <- err
				return
			}
		}
	}()
	figure, err := measure()
	stop()
	return figure, firstError(err, <-scraped)
}
