//go:build linux

package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/bench/proc"
	"kvorum/bench/turns"
	"kvorum/programs/loadgen/drive"
)

// kvorum proxy with a client that does not read a large reply, beside a second kvorum proxy without such a client.

const unreadBytes = 100_000_000 // length of the value that a client does not read

func proxyUnreadScenario() *scenario {
	const bursts = 15
	what := fmt.Sprintf("a client of a proxy does not read a reply of %d MB", unreadBytes/1_000_000)
	return &scenario{
		name: "proxy-unread",
		doc: fmt.Sprintf("%s; the most resident memory of the proxy from the first request on, less the memory before; GETs of other clients as in "+
			"proxy-latency, while the reply waits and through a second proxy without that client, %d bursts in turn; medians", what, bursts),
		secs: 60,
		rows: []row{
			{"memory", what + ": memory", "MB", []must{{kind: oursAtMost, bound: 16}}},
			{"p99", what + ": p99 of other clients", "µs", nil},
			{"p99-ratio", what + ": p99 of other clients / their p99 without that client", "×", []must{{kind: oursAtMost, bound: 1.5}}},
		},
		run: func(r *run) error {
			if r.side.Name == sidePeer {
				return nil
			}
			return r.behindProxy(1, func(servers []*launch.Server) error {
				undisturbed, err := r.launchProxy(r.side, []string{"proxy"}, servers, "")
				if err != nil {
					return err
				}
				return firstError(r.leaveUnread(servers[0], undisturbed, r.opt.pick(bursts, 1)), undisturbed.Stop())
			})
		},
	}
}

// leaveUnread measures the proxy of the run, at which a large reply of server waits for its client, in turn with an undisturbed proxy.
func (r *run) leaveUnread(server, undisturbed *launch.Server, bursts int) error {
	if _, err := server.Do("SETRANGE", "large", fmt.Sprint(unreadBytes-1), "x"); err != nil {
		return err
	}
	before, err := proc.Resident(r.srv.Pid())
	if err != nil {
		return err
	}
	r.log.add("own generator: `GET large`, whose reply is read only after each burst")
	sampler := proc.StartSampler(r.srv.Pid(), 10*time.Millisecond)
	times, ratios, err := turns.InTurn(bursts, func(proxy int) (float64, error) {
		if proxy == 0 {
			return r.proxyP99BesideUnread()
		}
		return r.proxyP99(undisturbed, "get")
	})
	most := before
	for _, s := range sampler.Finish() {
		most = max(most, s.Bytes)
	}
	r.set("memory", float64(most-before)/1e6)
	r.set("p99", drive.Median(times[0]))
	r.set("p99-ratio", drive.Median(ratios))
	return err
}

// proxyP99BesideUnread asks for the large value and returns the p99 of other clients' GETs while the reply waits.
func (r *run) proxyP99BesideUnread() (float64, error) {
	c, err := load.DialPlain(r.srv.Addr)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(stdTimeout)); err != nil {
		return 0, err
	}
	if _, err := io.WriteString(c, "*2\r\n$3\r\nGET\r\n$5\r\nlarge\r\n"); err != nil {
		return 0, err
	}
	reply := bufio.NewReader(c)
	if head, err := reply.ReadString('\n'); head != fmt.Sprintf("$%d\r\n", unreadBytes) {
		return 0, errors.Join(fmt.Errorf("the large reply begins with %q", head), err)
	}
	if _, err := r.command("GET", "absent"); err != nil { // the answer comes when the large reply has passed from the server to the proxy
		return 0, err
	}
	p99, err := r.proxyP99(r.srv, "get")
	if err != nil {
		return 0, err
	}
	if _, err := reply.Discard(unreadBytes); err != nil { // a proxy must not save memory by dropping the client
		return 0, fmt.Errorf("the rest of the large reply: %w", err)
	}
	return p99, nil
}
