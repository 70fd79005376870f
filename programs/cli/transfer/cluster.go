package transfer

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/command/all"
	"kvorum/programs/cli/tool"
	"kvorum/programs/cmdline/link"
	"kvorum/resp"
)

// Requests for a cluster are sent in rounds. A round has requests of many slots; each master gets its
// part at once, and the next round begins when all have answered. Requests that a master has redirected
// are sent again, in their order, before the next round. So commands for the same key stay in order
// while slots move.

const (
	roundRequests = 10000   // requests per round
	roundBytes    = 8 << 20 // approximate bytes per round
	retryWait     = 100 * time.Millisecond
	retriesMax    = 300
)

// request is a request of a round.
type request struct {
	wire []byte
	slot int // -1 if the command has no keys: it goes to the first master
}

// router sends requests to the masters of a cluster.
type router struct {
	*tool.Tool
	table  *command.Table
	nodes  []*tool.Node
	owners [slot.Count]int // index in nodes; -1 if nobody serves the slot
	answers
}

func pipeCluster(t *tool.Tool, in io.Reader) error {
	table, err := command.NewTable(all.Families()...)
	if err != nil {
		return err
	}
	r := &router{Tool: t, table: table}
	if err := r.connect(); err != nil {
		return err
	}
	var parser resp.Parser
	var req resp.Request
	limits, buf, round, size := resp.DefaultLimits(), []byte(nil), []request(nil), 0
	for piece, eof := make([]byte, chunk), false; !eof; {
		n, err := in.Read(piece)
		if err != nil && err != io.EOF {
			return fmt.Errorf("Error reading from stdin: %w", err)
		}
		eof = err == io.EOF
		buf = append(buf, piece[:n]...)
		for {
			used, ok, _, broken := parser.Next(buf, &req, &limits)
			if broken != nil {
				return broken
			}
			if ok {
				one, err := r.read(req.Args)
				if err != nil {
					return err
				}
				round, size = append(round, one), size+len(one.wire)
			}
			buf = buf[used:]
			if !ok {
				break
			}
		}
		if eof || len(round) >= roundRequests || size >= roundBytes {
			if err := r.send(round); err != nil {
				return err
			}
			round, size = round[:0], 0
		}
	}
	if len(bytes.TrimSpace(buf)) > 0 {
		return errors.New("standard input ends within a request")
	}
	t.Printf("All data transferred. Waiting for the last reply...\nLast reply received from server.\n")
	return r.report(t)
}

// connect finds the masters and their slots, and connects to all of them.
func (r *router) connect() error {
	for _, n := range r.nodes {
		_ = n.Conn.Close() // all replies have been read
	}
	first, err := r.Dial()
	if err != nil {
		return err
	}
	defer first.Conn.Close()
	shards, err := r.Target.Masters(first.Conn)
	if err != nil {
		return err
	}
	r.nodes = nil
	for i := range r.owners {
		r.owners[i] = -1
	}
	for i, s := range shards {
		conn, err := s.Dial()
		if err != nil {
			return err
		}
		r.nodes = append(r.nodes, &tool.Node{Target: s.Target, Conn: conn})
		for _, span := range s.Slots {
			for at := span.First; at <= span.Last; at++ {
				r.owners[at] = i
			}
		}
	}
	return nil
}

// read finds the slot of a request.
func (r *router) read(args [][]byte) (request, error) {
	one := request{wire: resp.AppendCommand(nil, args...), slot: -1}
	s := r.table.Lookup(args[0])
	if s != nil && len(s.Subs) > 0 && len(args) > 1 {
		s = s.Sub(args[1])
	}
	if s == nil {
		return one, nil // the server replies the error
	}
	if slices.Contains([]string{"multi", "exec", "discard", "watch", "select"}, strings.ToLower(string(args[0]))) {
		return one, fmt.Errorf("--pipe -c: %s needs one connection; a cluster has several", strings.ToUpper(string(args[0])))
	}
	keys, _ := s.AppendKeys(args, nil) // without keys: the server replies the error
	if len(keys) > 0 {
		one.slot = slot.Of(args[keys[0].Arg])
	}
	return one, nil
}

// send sends the requests of a round until none is redirected any more.
func (r *router) send(round []request) error {
	for tries := 0; len(round) > 0; tries++ {
		again, err := r.try(round)
		if err != nil {
			return err
		}
		if round = again; len(round) == 0 {
			return nil
		}
		if tries == retriesMax {
			return fmt.Errorf("%d requests are still redirected after %v", len(round), retriesMax*retryWait)
		}
		if tries > 0 { // a slot is on its way
			if err := r.Sleep(retryWait); err != nil {
				return err
			}
		}
		if err := r.connect(); err != nil {
			return err
		}
	}
	return nil
}

// try sends the requests to the owners of their slots and returns those that must be sent again.
func (r *router) try(round []request) (again []request, err error) {
	parts, replies := make([][]int, len(r.nodes)), make([]resp.Value, len(round))
	for i, q := range round {
		owner := 0
		if q.slot >= 0 {
			owner = r.owners[q.slot]
		}
		if owner < 0 {
			replies[i] = resp.Value{Type: '-', Str: []byte("CLUSTERDOWN Hash slot not served")}
			continue
		}
		parts[owner] = append(parts[owner], i)
	}
	errs := make(chan error, len(parts))
	for n, part := range parts {
		go func() { errs <- exchange(r.nodes[n], round, part, replies) }()
	}
	for range parts {
		err = errors.Join(err, <-errs)
	}
	if err != nil {
		return nil, err
	}
	for i := range replies {
		code, _, _ := strings.Cut(string(replies[i].Str), " ")
		if replies[i].IsError() && slices.Contains([]string{"MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN"}, code) {
			again = append(again, round[i])
			continue
		}
		r.add(r.Tool, &replies[i])
	}
	return again, nil
}

// exchange sends the requests with the given indexes to a node and stores their replies.
func exchange(n *tool.Node, round []request, part []int, replies []resp.Value) error {
	sent := make(chan error, 1)
	go func() {
		var out []byte
		for _, i := range part {
			out = append(out, round[i].wire...)
		}
		sent <- n.Conn.Send(out)
	}()
	for _, i := range part {
		v, err := n.Conn.Read()
		if err != nil {
			return fmt.Errorf("Error reading replies from %s: %s", n.Address(), link.Reason(err))
		}
		replies[i] = v
	}
	return <-sent
}
