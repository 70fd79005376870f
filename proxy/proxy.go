package proxy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/base/logx"
	"kvorum/client/topology"
	"kvorum/command"
	"kvorum/command/all"
	"kvorum/netloop"
	"kvorum/proxy/dialect"
)

// Proxy serves the clients of all pools.
type Proxy struct {
	log       *logx.Logger
	commands  *command.Table
	rules     []rule // by command.Spec.ID
	net       *netloop.Server
	loops     []*loop // by netloop.Loop.ID
	outputMax int64   // per event loop
	inputMax  int64   // Options.InputMax
	files     fileReserve
	usage     func() (user, system time.Duration, resident int64) // Options.Usage
	clientIDs atomic.Uint64                                       // newest number of a client
	clients   sync.Map                                            // *session by its number
	started   time.Time
	context   context.Context
	end       context.CancelFunc // ends what runs beside the event loops

	dialect dialect.Commands // of the only pool; with several pools the zero value
	name    string           // what the proxy is called in the cluster of a move; "": its host and its address

	node         *Node // nil unless the proxy is part of a node of a cluster
	nodeSettings atomic.Pointer[NodeSettings]

	mu      sync.Mutex // guards pools and removed
	pools   []*Pool
	removed []Migration // of migrated pools that reloads have removed
}

// inputMax is the size in bytes of the longest request, as in Redis (client-query-buffer-limit).
const inputMax = 1 << 30

// New makes a proxy that does not listen yet. An error says what is wrong with a pool.
func New(o Options) (*Proxy, error) {
	commands, err := commandTable()
	if err != nil {
		return nil, err
	}
	p := newProxy(o.Log, commands, o.OutputMax/int64(o.Loops))
	p.inputMax = cmp.Or(o.InputMax, inputMax)
	p.usage = o.Usage
	ring := o.IOUring.Safe()
	if ring != o.IOUring {
		p.log.Noticef("%s", netloop.SeccompNotice)
	}
	net, err := netloop.New(netloop.Config{
		Loops:       o.Loops,
		Host:        o.Host,
		MaxInput:    func(*netloop.Conn) int64 { return p.inputMax },
		Overflow:    p.logOverflow,
		FileReserve: p.files.size,
		Refused:     p.logRefusal,
		Pending:     p.pending,
		AcceptError: func(err error) { p.log.Warningf("A client could not be accepted: %s", logx.Reason(err)) },
		Relays:      true,
		IOUring:     ring,
		RingFailed:  func(err error) { p.log.Warningf("The event loops do not use io_uring: %s", logx.Reason(err)) },
	}, handler{p})
	if err != nil {
		return nil, err
	}
	p.useLoops(net)
	if len(o.Pools) == 1 {
		p.useCommands(o.Pools[0].Dialect.Commands)
	}
	for i := range o.Pools {
		s, err := prepare(&o.Pools[i], commands)
		if err != nil {
			return nil, err
		}
		p.pools = append(p.pools, newPool(p, s))
	}
	return p, nil
}

// newProxy returns a proxy without event loops and pools.
func newProxy(log *logx.Logger, commands *command.Table, outputMax int64) *Proxy {
	p := &Proxy{log: log, commands: commands, rules: rulesOf(commands), outputMax: outputMax, inputMax: inputMax, started: time.Now()}
	p.context, p.end = context.WithCancel(context.Background())
	return p
}

// useLoops gives the proxy its event loops.
func (p *Proxy) useLoops(net *netloop.Server) {
	p.net = net
	for _, l := range net.Loops() {
		p.loops = append(p.loops, newLoop(p, l))
	}
}

// Check returns what New would find wrong with pools.
func Check(pools []PoolOptions) error {
	commands, err := commandTable()
	for i := 0; i < len(pools) && err == nil; i++ {
		_, err = prepare(&pools[i], commands)
	}
	return err
}

// commandTable returns the table of all commands. It is made once, because making it writes to rows that all tables share.
var commandTable = sync.OnceValues(func() (*command.Table, error) { return command.NewTable(all.Families()...) })

// Listen opens the sockets of all pools.
func (p *Proxy) Listen() error {
	for _, pool := range p.pools {
		ln, err := pool.listen(pool.given.options)
		if err != nil {
			return err
		}
		pool.listener = ln
	}
	return nil
}

// Start begins to serve clients.
func (p *Proxy) Start() {
	for _, pool := range p.pools {
		pool.start()
	}
	p.net.CloseInherited()
	p.net.Start()
}

// allPools returns the pools in the order of Options.
func (p *Proxy) allPools() []*Pool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.pools)
}

// Addresses returns where the pools listen, in the order of Options.
func (p *Proxy) Addresses() (all []string) {
	for _, pool := range p.allPools() {
		all = append(all, pool.address())
	}
	return all
}

// Show names the masters of a proxy whose only pool is of the kind Sentinels and has none to ask. Any goroutine.
func (p *Proxy) Show(v *topology.View) { p.allPools()[0].show(v) }

// closeMax is how long Close waits for an event loop.
const closeMax = 2 * time.Second

// Close ends all connections and the event loops.
func (p *Proxy) Close() error {
	p.end()
	limit, cancel := context.WithTimeout(context.Background(), closeMax)
	defer cancel()
	if err := p.net.Shutdown(limit); err != nil {
		return fmt.Errorf("the proxy does not stop: %w", err)
	}
	p.endJobs()
	return nil
}

// endJobs ends the jobs and the shared connections. It is called when the event loops have ended.
func (p *Proxy) endJobs() {
	for _, lp := range p.loops {
		lp.runJobs() // jobs end when they find their clients gone
	}
	for _, pool := range p.allPools() {
		pool.multiplexer.Close()
	}
}
