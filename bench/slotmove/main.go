//go:build linux

// Slotmove measures how fast slots move from one node of a cluster to another while clients go on: in kvorum and Valkey 9
// by CLUSTER MIGRATESLOTS, in Redis from 8.4 on by CLUSTER MIGRATION, in older ones by redis-cli --cluster reshard.
//
//	go run ./bench/slotmove -keys 2000000
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/load"
)

const (
	slots      = 4096
	valueBytes = 100
	beforeMove = 3 * time.Second // time during which the clients' requests are measured before the move
)

// figures are the results of one side.
type figures struct {
	rate       float64 // keys per second
	before     float64 // p99 of the clients' requests before the move, ms
	p99, worst float64 // p99 and maximum of the clients' requests during the move, ms
}

func main() {
	ours := flag.String("ours", "bin/kvorum", "our binary")
	peer := flag.String("peer", "redis-server", "the peer's binary; empty: ours only")
	keys := flag.Int("keys", 2_000_000, "keys that move")
	peerKeys := flag.Int("peer-keys", 0, "keys that move between the peer's nodes; 0: as many")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if *peerKeys == 0 {
		*peerKeys = *keys
	}
	fmt.Printf("| %d slots, values of %d bytes | keys/s | requests before, p99 ms | meanwhile, p99 ms | the longest, ms |\n|---|---|---|---|---|\n", slots, valueBytes)
	for _, side := range []struct {
		name   string
		binary string
		keys   int
	}{
		{"kvorum", *ours, *keys},
		{"peer", *peer, *peerKeys},
	} {
		if side.binary == "" {
			continue
		}
		f, err := measure(ctx, launch.Program{Name: side.name, Binary: side.binary}, side.keys)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		fmt.Printf("| %s, %d keys | %.0f | %.1f | %.1f | %.1f |\n", side.name, side.keys, f.rate, f.before, f.p99, f.worst)
	}
}

// measure moves the slots between two new nodes.
func measure(ctx context.Context, program launch.Program, count int) (f figures, err error) {
	timeout := []string{"--cluster-node-timeout", "5000"}
	ring, err := launch.StartRing(ctx, program, 1, timeout...)
	if err != nil {
		return f, err
	}
	defer func() { err = errors.Join(err, ring.Stop()) }()
	if err := ring.Grow(ctx, program, timeout...); err != nil {
		return f, err
	}
	keys, err := ring.Nodes[0].Fill(0, slots, count, strings.Repeat("v", valueBytes))
	if err != nil {
		return f, err
	}
	u := startUsers(ctx, [2]string{ring.Nodes[0].Addr, ring.Nodes[1].Addr}, keys)
	time.Sleep(beforeMove)
	begun := time.Now()
	u.moving.Store(true)
	err = move(ring)
	took := time.Since(begun)
	err = errors.Join(err, u.end())
	return figures{float64(len(keys)) / took.Seconds(), load.Usec(&u.before, 99) / 1000, load.Usec(&u.during, 99) / 1000, load.Usec(&u.during, 100) / 1000}, err
}

// reshard has redis-cli move the slots.
func reshard(ring *launch.Ring) error {
	out, err := exec.Command("redis-cli", "--cluster", "reshard", ring.Nodes[0].Addr, "--cluster-from", ring.IDs[0], "--cluster-to", ring.IDs[1],
		"--cluster-slots", strconv.Itoa(slots), "--cluster-yes").CombinedOutput()
	if err != nil {
		return fmt.Errorf("redis-cli: %w: %s", err, out[max(len(out)-500, 0):])
	}
	return nil
}

// move has the slots moved by the fastest way that the nodes know.
func move(ring *launch.Ring) error {
	from, to, last := ring.Nodes[0], ring.Nodes[1], strconv.Itoa(slots-1)
	if _, err := from.Do("CLUSTER", "GETSLOTMIGRATIONS"); err == nil {
		return migrate(from, []string{"CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", last, "NODE", ring.IDs[1]}, []string{"CLUSTER", "GETSLOTMIGRATIONS"}, "success")
	}
	status := []string{"CLUSTER", "MIGRATION", "STATUS", "ALL"}
	if _, err := to.Do(status...); err == nil {
		return migrate(to, []string{"CLUSTER", "MIGRATION", "IMPORT", "0", last}, status, "completed")
	}
	return reshard(ring)
}

// migrate begins an atomic migration at a node, and waits until the reply to status has the word done.
func migrate(node *launch.Server, begin, status []string, done string) error {
	if _, err := node.Do(begin...); err != nil {
		return err
	}
	for end := time.Now().Add(limit); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		text, err := node.Do(status...)
		if err != nil {
			return err
		}
		switch {
		case strings.Contains(text, done):
			return nil
		case strings.Contains(text, "failed"):
			return errors.New(text)
		}
	}
	return errors.New("the move does not end")
}
