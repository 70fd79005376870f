//go:build linux

// Survive measures what min-sync-replicas 1 costs: a master with two replicas beside the same servers without the setting, beside
// redis-server with WAIT, and beside etcd with three members. Both sides of a line run at the same time and get short bursts in turn.
//
//	go run ./bench/survive -run 'P=16|etcd'
//
// With -earlier BINARY the other side of each line is that build of kvorum, also with the setting.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/bench/turns"
	"kvorum/programs/loadgen/drive"
)

const (
	clients = 50
	keys    = 100_000
	burst   = 500 * time.Millisecond
	limit   = time.Minute // longest wait for a state
	value   = "0123456789abcdef0123456789abcdef"
)

var (
	promised = []string{"--min-sync-replicas", "1"}
	synced   = []string{"--appendonly", "yes", "--appendfsync", "always"}
	set      = []string{"SET", "key:" + drive.Random, value}
	get      = []string{"GET", "key:" + drive.Random}
)

// bench is one run.
type bench struct {
	ctx        context.Context
	ours, peer launch.Program
	etcd       string
	earlier    string // binary of the build to compare with; "": none
	bursts     int
	selected   *regexp.Regexp
	started    []*launch.Server
	cleanUp    func() error // ends what else the present line has started; nil: nothing
}

func main() {
	b := &bench{ours: launch.Program{Name: "ours"}, peer: launch.Program{Name: "peer"}}
	flag.StringVar(&b.ours.Binary, "ours", "bin/kvorum", "our binary")
	flag.StringVar(&b.peer.Binary, "peer", "redis-server", "the binary of Redis")
	flag.StringVar(&b.etcd, "etcd", "etcd", "the binary of etcd")
	flag.StringVar(&b.earlier, "earlier", "", "an earlier binary of ours, to measure beside it instead")
	flag.IntVar(&b.bursts, "bursts", 9, "bursts, or killed masters, of each side for a line")
	run := flag.String("run", "", "regexp of the lines to measure")
	flag.Parse()
	var stop func()
	b.ctx, stop = signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var err error
	if b.selected, err = regexp.Compile(*run); err == nil {
		err = b.all()
	}
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// measure gives one figure of one side.
type measure func() (float64, error)

// line is a line of the table. start starts both sides.
type line struct {
	title, must string
	start       func() (ours, other measure, err error)
}

func (b *bench) lines() []line {
	return []line{
		{"SET, P=16, requests/s, beside no setting", "≥ 0.8", b.besidePlain(16, set)},
		{"SET and GET at the same time, P=16, requests/s, beside no setting", "≥ 0.8", b.besidePlain(16, set, get)},
		{"GET, P=16, requests/s, beside no setting", "≥ 0.95", b.besidePlain(16, get)},
		{"SET, P=1, requests/s, beside no setting", "≥ 0.8", b.besidePlain(1, set)},
		{"SET, P=1, requests/s, beside redis-server with WAIT 1", "≥ 1.5", b.besideWait},
		{"one client: additional µs per SET, beside a GET at a replica", "≤ 2.5", b.oneClient},
		{"SET, P=1, requests/s, beside etcd in memory", "≥ 10", b.besideEtcd(false)},
		{"SET, P=1, requests/s, beside etcd, both synced to disk", "≥ 5", b.besideEtcd(true)},
		{"killed master until the next confirmed write, ms, beside no setting", "≤ 1.1", b.failovers},
	}
}

func (b *bench) all() error {
	fmt.Println("| what | with the setting | the other side | ratio | must |\n|---|---|---|---|---|")
	earlier := *b // has servers of its own
	earlier.ours.Binary = b.earlier
	for i, l := range b.lines() {
		if !b.selected.MatchString(l.title) {
			continue
		}
		if b.earlier != "" {
			l = l.beside(earlier.lines()[i])
		}
		if err := errors.Join(b.print(l), b.stopAll(), earlier.stopAll()); err != nil {
			return fmt.Errorf("%s: %w", l.title, err)
		}
	}
	return nil
}

// beside returns a line that compares our side of l with our side of the same line of an earlier build.
func (l line) beside(earlier line) line {
	return line{"now and earlier: " + l.title, "within 5 %", func() (ours, other measure, err error) {
		ours, _, err = l.start()
		if err == nil {
			other, _, err = earlier.start()
		}
		return ours, other, err
	}}
}

func (b *bench) print(l line) error {
	ours, other, err := l.start()
	if err != nil {
		return err
	}
	figures, ratios, err := turns.InTurn(b.bursts, func(side int) (float64, error) {
		runtime.GC() // otherwise the garbage of one side's clients is collected during the burst of the other side
		return []measure{ours, other}[side]()
	})
	if err != nil {
		return err
	}
	slices.Sort(ratios)
	fmt.Printf("| %s | %.0f | %.0f | %.2f [%.2f-%.2f] | %s |\n", l.title, drive.Median(figures[0]), drive.Median(figures[1]),
		drive.Median(ratios), ratios[b.bursts/4], ratios[b.bursts-1-b.bursts/4], l.must)
	return nil
}

func (b *bench) stopAll() (err error) {
	for _, s := range slices.Backward(b.started) {
		if s.Alive() {
			err = errors.Join(err, s.Stop())
		} else {
			_ = s.Stop() // says that the server was killed, and removes its folder
		}
	}
	if b.cleanUp != nil {
		err = errors.Join(err, b.cleanUp())
	}
	b.started, b.cleanUp = nil, nil
	return err
}

// until waits for a condition.
func (b *bench) until(what string, holds func() bool) error {
	for end := time.Now().Add(limit); !holds(); {
		if time.Now().After(end) {
			return errors.New("waited in vain until " + what)
		}
		if err := load.Pause(b.ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

// startGroup starts a master with two replicas, and fills it. The master comes first.
func (b *bench) startGroup(p launch.Program, args ...string) (group []*launch.Server, err error) {
	args = append(slices.Clone(args), "--repl-diskless-sync-delay", "0")
	for i := range 3 {
		s, err := launch.StartServer(b.ctx, p, args)
		if err != nil {
			return nil, err
		}
		if b.started, group = append(b.started, s), append(group, s); i == 0 {
			args = append(args, "--replicaof", "127.0.0.1", s.Port)
		}
	}
	c, err := load.Dial(group[0].Addr)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if err = b.until("both replicas follow", func() bool {
		info, _ := c.Info("replication") // empty after an error
		acks, _ := c.Number("WAIT", "2", "100")
		return acks == 2 && (info["sync_promise"] == "" || info["sync_members"] == "3" && info["sync_members_changing"] == "0")
	}); err != nil {
		return nil, err
	}
	_, err = (&load.Load{Addr: group[0].Addr, Conns: clients, Depth: 64, Request: set, Keys: drive.Keys{Count: keys, InOrder: true}, Total: keys}).Run(b.ctx)
	return group, err
}

// rate returns a measure of the requests per second. The clients are divided among the requests.
func (b *bench) rate(addr string, depth int, requests ...[]string) measure {
	return func() (float64, error) {
		return together(len(requests), func(i int) (float64, error) {
			res, err := (&load.Load{Addr: addr, Conns: clients / len(requests), Depth: depth, Request: requests[i], Keys: drive.Keys{Count: keys}, Duration: burst}).Run(b.ctx)
			if err != nil {
				return 0, err
			}
			return res.Rate(), nil
		})
	}
}

// together runs n functions at the same time, and returns the sum of their results.
func together(n int, run func(i int) (float64, error)) (sum float64, err error) {
	type result struct {
		figure float64
		err    error
	}
	results := make(chan result)
	for i := range n {
		go func() {
			figure, err := run(i)
			results <- result{figure, err}
		}()
	}
	for range n {
		r := <-results
		sum, err = sum+r.figure, errors.Join(err, r.err)
	}
	return sum, err
}

// startBoth starts a group of ours with the setting, and one without.
func (b *bench) startBoth() (with, without []*launch.Server, err error) {
	if with, err = b.startGroup(b.ours, promised...); err == nil {
		without, err = b.startGroup(b.ours)
	}
	return with, without, err
}

func (b *bench) besidePlain(depth int, requests ...[]string) func() (ours, other measure, err error) {
	return func() (ours, other measure, err error) {
		with, without, err := b.startBoth()
		if err != nil {
			return nil, nil, err
		}
		return b.rate(with[0].Addr, depth, requests...), b.rate(without[0].Addr, depth, requests...), nil
	}
}

// loop returns a measure of how often the clients, each a goroutine, can call the function that connect gives them in a second.
func loop(connect func() (once func(key string) error, hangUp func(), err error)) measure {
	return func() (float64, error) {
		return together(clients, func(int) (float64, error) {
			once, hangUp, err := connect()
			if err != nil {
				return 0, err
			}
			defer hangUp()
			began, count := time.Now(), 0.0
			for ; time.Since(began) < burst && err == nil; count++ {
				err = once("key:" + strconv.Itoa(rand.IntN(keys)))
			}
			return count / time.Since(began).Seconds(), err
		})
	}
}

// setLoop is a loop of SETs. Each is followed by the request behind, in the same write, unless that is empty.
func setLoop(addr string, behind ...string) measure {
	return loop(func() (func(string) error, func(), error) {
		c, err := load.Dial(addr)
		if err != nil {
			return nil, nil, err
		}
		return func(key string) error { return c.Pipeline([]string{"SET", key, value}, behind) }, c.Close, nil
	})
}

func (b *bench) besideWait() (ours, other measure, err error) {
	with, err := b.startGroup(b.ours, promised...)
	if err != nil {
		return nil, nil, err
	}
	redis, err := b.startGroup(b.peer)
	if err != nil {
		return nil, nil, err
	}
	return setLoop(with[0].Addr), setLoop(redis[0].Addr, "WAIT", "1", "0"), nil
}

func (b *bench) oneClient() (ours, other measure, err error) {
	with, without, err := b.startBoth()
	median := func(s *launch.Server, request []string) (float64, error) {
		res, err := (&load.Load{Addr: s.Addr, Conns: 1, Request: request, Keys: drive.Keys{Count: keys}, Duration: burst}).Run(b.ctx)
		if err != nil {
			return 0, err
		}
		return load.Usec(&res.Hist, 50), nil
	}
	return func() (float64, error) {
		slow, err := median(with[0], set)
		quick, quickErr := median(without[0], set)
		return slow - quick, errors.Join(err, quickErr)
	}, func() (float64, error) { return median(without[1], get) }, err
}

// failovers returns measures that start a group with three Sentinels, kill its master at a random moment, and time the next write.
func (b *bench) failovers() (ours, other measure, err error) {
	once := func(args ...string) (ms float64, err error) {
		defer func() { err = errors.Join(err, b.stopAll()) }()
		group, err := b.startGroup(b.ours, args...)
		if err != nil {
			return 0, err
		}
		for range 3 {
			s, err := launch.StartSentinel(b.ctx, b.ours, [][]*launch.Server{group}, 2, 1000)
			if err != nil {
				return 0, err
			}
			b.started = append(b.started, s)
		}
		for _, s := range b.started[len(group):] {
			if err := load.AwaitWatched(s.Addr, "m0", 2, 3, limit); err != nil {
				return 0, err
			}
		}
		if err := errors.Join(load.Pause(b.ctx, rand.N(time.Second)), group[0].Kill()); err != nil {
			return 0, err
		}
		took, err := load.FirstWritable([]string{group[1].Addr, group[2].Addr}, "k", time.Now(), limit)
		return took.Seconds() * 1000, err
	}
	return func() (float64, error) { return once(promised...) }, func() (float64, error) { return once() }, nil
}
