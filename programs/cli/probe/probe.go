// Package probe has the modes of the client that measure a server or this machine: --latency and its
// relatives, --stat, --lru-test and --intrinsic-latency.
//
// Each function is one mode. It returns when the mode is over, which for most means never, because
// Ctrl-C ends the program. Package tool gives it the server and the output.
package probe

import (
	"fmt"
	"time"

	"kvorum/client"
	"kvorum/programs/cli/tool"
	"kvorum/programs/cmdline/reply"
	"kvorum/resp"
)

// pause is the time between two samples.
const pause = 10 * time.Millisecond

// server is a connection that is made again when it breaks.
type server struct {
	*tool.Tool
	node *tool.Node
}

func connect(t *tool.Tool) (*server, error) {
	node, err := t.Dial()
	return &server{t, node}, err
}

// ask sends a command, on a new connection if the old one has broken.
func (s *server) ask(words ...string) (resp.Value, error) {
	for tries := 0; ; tries++ {
		if tries > 0 {
			s.Printf("\r\x1b[0KReconnecting... %d\r", tries)
			if err := s.Sleep(time.Second); err != nil {
				return resp.Value{}, err
			}
			node, err := s.Dial()
			if client.IsReply(err) {
				return resp.Value{}, err
			}
			if err != nil {
				continue
			}
			s.node = node
		}
		v, err := s.node.Conn.Do(words...)
		if err != nil {
			continue
		}
		if tries > 0 {
			s.Printf("\r\x1b[0K")
		}
		if v.IsError() {
			return v, fmt.Errorf("ERROR: %s", v.Str)
		}
		return v, nil
	}
}

// samples are round trips in milliseconds, as redis-cli counts them.
type samples struct{ min, max, sum, count int64 }

func (s *samples) add(ms int64) {
	if s.count == 0 || ms < s.min {
		s.min = ms
	}
	s.max = max(s.max, ms)
	s.sum += ms
	s.count++
}

func (s *samples) text(f reply.Format) string {
	average := float64(s.sum) / float64(s.count)
	switch f {
	case reply.Standard:
		return fmt.Sprintf("min: %d, max: %d, avg: %.2f (%d samples)", s.min, s.max, average, s.count)
	case reply.CSV:
		return fmt.Sprintf("%d,%d,%.2f,%d\n", s.min, s.max, average, s.count)
	case reply.Raw:
		return fmt.Sprintf("%d %d %.2f %d\n", s.min, s.max, average, s.count)
	}
	return fmt.Sprintf("{\"min\": %d, \"max\": %d, \"avg\": %.2f, \"count\": %d}\n", s.min, s.max, average, s.count)
}

const (
	latencyOnce    = time.Second      // --latency in a pipe samples for this long
	latencyHistory = 15 * time.Second // --latency-history begins anew after this long
)

// Latency samples round trips of PING. On a terminal it shows a line that changes; elsewhere it prints
// one line after the interval and returns. history begins a new line after each interval.
func Latency(t *tool.Tool, history bool) error {
	s, err := connect(t)
	if err != nil {
		return err
	}
	interval := t.Interval
	if interval == 0 && history {
		interval = latencyHistory
	} else if interval == 0 {
		interval = latencyOnce
	}
	live := t.Format == reply.Standard
	var sum samples
	for began := time.Now(); ; {
		sent := time.Now()
		if _, err := s.ask("PING"); err != nil {
			return err
		}
		sum.add(time.Since(sent).Milliseconds())
		if live {
			t.Printf("\x1b[0G\x1b[2K%s", sum.text(t.Format))
		}
		if passed := time.Since(began); passed > interval && (history || !live) {
			switch {
			case live:
				t.Printf(" -- %.2f seconds range\n", passed.Seconds())
			default: // COMPAT: cli-latency-history: one line per interval
				t.Printf("%s", sum.text(t.Format))
			}
			if !history {
				return nil
			}
			began, sum = time.Now(), samples{}
		}
		if err := t.Sleep(pause); err != nil {
			return err
		}
	}
}
