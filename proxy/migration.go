package proxy

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
	"kvorum/proxy/backend"
	"kvorum/proxy/codis"
	"kvorum/proxy/move"
	"kvorum/proxy/order"
	"kvorum/proxy/place"
	"kvorum/proxy/timer"
	"kvorum/resp"
)

// A pool with PoolOptions.Move has two setups: that of its old servers and that of the cluster. An entry in the cluster says which one
// holds (package move). While a move is being decided the layout is held: no key has a master, so requests wait as they do in a failover.

// clusterSetup returns the setup that a pool has when its keys are in the cluster.
func (s *setup) clusterSetup() *setup {
	o := *s.options
	o.movedDB = o.DB != 0
	o.Kind, o.Place, o.Access, o.DB, o.RefuseCrossPlace = Cluster, place.Options{Servers: o.Move.Nodes}, o.Move.Access, 0, true
	return &setup{options: &o, settings: o.backendSettings(), users: s.users, oldPlaces: s.oldPlaces}
}

// currentSetup returns the setup for the side that has the keys. pool.mu is held.
func (pool *Pool) currentSetup() *setup {
	if pool.given.options.Move != nil && pool.entry.InCluster {
		return pool.given.clusterSetup()
	}
	return pool.given
}

// watchMove follows the entry of the move, if the options name a cluster. pool.mu is held.
func (pool *Pool) watchMove() {
	if pool.endWatch != nil {
		pool.endWatch()
	}
	o := pool.given.options
	if o.Move == nil {
		pool.entry, pool.entryAwaited, pool.holding = move.Entry{}, false, false
		pool.checksConns.Store(false)
		pool.watcher.Store(nil)
		return
	}
	ctx, cancel := context.WithCancel(pool.proxy.context)
	pool.endWatch = cancel
	const timeout = time.Second
	host, _ := os.Hostname() // the address alone names the proxy on a machine without a name
	began := time.Now()
	dialOld := func(name string) (*client.Conn, error) {
		address := pool.masterCalled(name)
		for address == "" && o.Kind == Sentinels && time.Since(began) < timeout { // the Sentinels have not answered yet
			time.Sleep(timeout / 100)
			address = pool.masterCalled(name)
		}
		if address == "" {
			return nil, errors.New("the pool has no such server")
		}
		return o.Access.Connect(ctx, address, timeout)
	}
	store := move.NewStore(pool.name, o.Move.seeds(), func(address string) (*client.Conn, error) { return o.Move.Access.Connect(ctx, address, timeout) })
	if pool.recordIn.fits(o.Move) {
		store.Recall(pool.recordIn.Known)
	}
	pool.refused.begin()
	pool.splitTags.reset()
	pool.watcher.Store(move.Watch(ctx, move.Proxy{
		Name: cmp.Or(pool.proxy.name, host+"/"+pool.listener.Addr()), Log: pool.proxy.log, Title: "Pool " + pool.name,
		Followed:  pool.entry,
		Previous:  pool.watcher.Load(),
		Store:     store,
		Changed:   func(e move.Entry) { pool.followEntry(ctx, e, store.Members()) },
		Reopened:  pool.release,
		Hold:      func() { pool.awaitEntry(ctx) },
		Report:    pool.moveReport,
		Identity:  pool.identity,
		AddressOf: pool.masterCalled,
		DialOld:   dialOld,
		Backends:  o.backendAddresses(),
		DialBackend: func(name string) (*client.Conn, error) {
			if o.Kind != Fixed {
				return dialOld(name)
			}
			at := slices.IndexFunc(o.Place.Servers, func(s place.Server) bool { return s.Name == name })
			return o.Access.Connect(ctx, addressOf(o.Place.Servers[at]), timeout)
		},
	}))
}

// backendAddresses returns move.Proxy.Backends.
func (o *PoolOptions) backendAddresses() map[string]string {
	if o.Kind == Codis {
		return nil
	}
	all := map[string]string{}
	for _, s := range o.Place.Servers {
		all[s.Name] = ""
		if o.Kind == Fixed {
			all[s.Name] = client.Address(s.Host, s.Port)
		}
	}
	return all
}

// followEntry brings the pool in line with a new entry, unless ctx has ended. members is the cluster that has the entry.
func (pool *Pool) followEntry(ctx context.Context, e move.Entry, members nodetable.Table) {
	pool.mu.Lock()
	if ctx.Err() != nil {
		pool.mu.Unlock()
		return
	}
	switched := e.InCluster != pool.entry.InCluster
	pool.entry, pool.entryAwaited = e, false
	// After a move that is given up, requests wait until the old servers are open: a server that opens in the middle of a pipeline would
	// execute a later write of a key, and the earlier one could not be sent again.
	pool.holding = e.Step == move.Closing || pool.holding && !switched && !e.InCluster
	pool.checksConns.Store(e.Step != move.Final)
	if switched {
		if e.InCluster {
			pool.memory = topology.Memory{Seeds: pool.given.options.Move.seeds(), Nodes: members}
		}
		pool.adopt(pool.currentSetup())
	} else {
		pool.change()
	}
	pool.mu.Unlock()
	if switched { // the log and the proxy's report tell that it uses the other side, so no event loop may still have the former layout
		pool.awaitLayout(ctx)
	}
	if e.InCluster { // a proxy for Codis needs no dashboard any more
		pool.goOnline()
	}
	pool.proxy.log.Noticef("Pool %s: the migration record says %s", pool.name, e)
	if e.Step == move.Closing {
		if !e.InCluster { // the cluster may fail; the old servers refuse by themselves what must not be executed
			time.AfterFunc(e.Hold()+e.Hold()/8, func() { pool.release(e) })
		}
		limit, cancel := context.WithTimeout(ctx, e.Hold()/4)
		defer cancel()
		pool.awaitReplies(limit, func(string) bool { return true })
	}
}

// awaitEntry holds the requests until the next call of followEntry, unless ctx has ended.
func (pool *Pool) awaitEntry(ctx context.Context) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	if ctx.Err() == nil && !pool.entryAwaited {
		pool.entryAwaited = true
		pool.change()
	}
}

// release lets the requests go on that wait for the end of a move, unless another attempt than that of an entry holds them now.
func (pool *Pool) release(e move.Entry) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	if pool.holding && (pool.entry.Step != move.Closing || pool.entry.Is(e)) {
		pool.holding = false
		pool.change()
	}
}

// overtaken reports whether the pool is about to move or has moved, and has another layout than the one with which the job has failed.
func (j *job) overtaken(tried *layout) bool {
	return tried.options.Move != nil && j.loopPool.layout != tried && !j.canceled
}

// masterCalled returns the address of the old server with a name, "" if the layout has none.
func (pool *Pool) masterCalled(name string) string {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	for _, sh := range pool.layout.shards {
		if sh.master != nil && reportName(&sh.master.Server) == name && !sh.master.InCluster {
			return sh.master.Address
		}
	}
	return ""
}

// identity returns what tells the pool from others of the same name.
func (pool *Pool) identity() move.Identity {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	o := pool.given.options
	id := move.IdentityOf(o.Place.Servers, o.Sentinels)
	if o.Kind == Codis {
		masters := codis.Masters(pool.slots)
		id = move.Identity{Names: masters, Addresses: masters}
	}
	id.InCluster = pool.entry.InCluster // no reload takes a pool out of the cluster
	id.Served = pool.servedKeys.Load()
	return id
}

// FirstReply implements backend.Owner. It records that a server has answered a command, if the command shows that clients use its keys.
// A health check does not.
func (b *loopPool) FirstReply(command uint16) {
	rules := b.loop.proxy.rules
	if int(command) >= len(rules) || rules[command].keyed || b.loop.names[command] == "exec" { // commands of modules have no fixed rule
		b.pool.servedKeys.Store(true)
	}
}

func (pool *Pool) moveReport() move.Report {
	refused, counted := pool.refused.report()
	splitTags, _ := pool.splitTags.report()
	r := move.Report{Seconds: int64(counted.Seconds()), Refused: refused, SplitTags: splitTags}
	pool.mu.Lock()
	defer pool.mu.Unlock()
	if o := pool.given.options; o.Kind == Codis {
		r.Placement = codis.Placement(pool.slots)
	} else {
		r.Placement = move.Placement(o.Place, o.DB)
	}
	return r
}

// waker is a function as the Asker of a question.
type waker func()

// Wake calls the function.
func (f waker) Wake() { f() }

// Admits implements backend.Owner. During a migration a new connection has to wait for checkSide.
func (b *loopPool) Admits(k *backend.Conn) bool {
	if !b.pool.checksConns.Load() {
		return true
	}
	w := b.pool.watcher.Load()
	if w == nil {
		return true
	}
	b.checkSide(k, w)
	return false
}

// checkSide lets a connection that has finished its handshake become ready if its server cannot have forgotten a refusal. An old server has
// not if an older connection to the same process still works: a restart and a move back both end all connections. So such a connection needs
// no answer of the cluster.
func (b *loopPool) checkSide(k *backend.Conn, w *move.Watcher) {
	at := slices.IndexFunc(k.Backend.Shared, func(older *backend.Conn) bool {
		return older.Ready() && older.Kind.CarriesRequests() && !older.Closing()
	})
	if at < 0 || k.RunID == "" {
		b.checkEntry(k, w)
		return
	}
	q := &order.Question{}
	handleRunID := func() {
		switch {
		case !k.Handshaking():
		case q.Lost || backend.RunIDIn(q.Reply) != k.RunID:
			b.checkEntry(k, w)
		case b.layout.held: // the import may have been told that no request is under way
			b.loop.timers.Soon(&timer.Timer{Fn: func() { b.checkSide(k, w) }}, pauseMax/5)
		default:
			k.Admit()
		}
		b.loop.runJobsSoon()
	}
	q.Asker = waker(func() { b.loop.net.Post(handleRunID) })
	older, request := k.Backend.Shared[at], resp.AppendCommandStrings(nil, backend.RunIDRequest...)
	older.Send(request)
	older.Ask(q, 1, len(request), b.loop.now())
	older.Count(1, len(request))
}

// checkEntry lets a connection that has finished its handshake become ready if its server is on the side that has the keys now.
func (b *loopPool) checkEntry(k *backend.Conn, w *move.Watcher) {
	inCluster, timeout := k.Backend.Server.InCluster, b.layout.options.waitTimeout()
	go func() {
		e, err := w.Decided(timeout)
		b.loop.net.Post(func() {
			switch {
			case !k.Handshaking():
			case err != nil:
				k.Abort(err.Error())
			case b.layout.held: // the import may have been told that no request is under way
				b.checkEntry(k, w)
			case e.InCluster != inCluster:
				k.Close()
			default:
				k.Admit()
			}
			b.loop.runJobsSoon()
		})
	}()
}

// executeByKey does what executeParts does in a pool whose keys may get other places while the request waits. Only keys with the same hash
// tag stay together, and only if the tag counts on both sides of a move.
func (j *job) executeByKey(r *rule, args [][]byte) []byte {
	var p parts
	numbers, tags := map[string]int{}, j.loopPool.layout.options.Move != nil && j.loopPool.layout.options.Move.sameTags
	for i := 1; i < len(args)-r.tail; i += r.step {
		together := args[i]
		if tags {
			together = slot.Tag(together)
		}
		n, known := numbers[string(together)]
		if !known {
			n, numbers[string(together)] = len(p.list), len(p.list)
			p.list = append(p.list, part{key: args[i]})
		}
		p.list[n].keys++
		p.of = append(p.of, uint16(n))
	}
	if len(p.list) > partsMax {
		return []byte(errMoving)
	}
	return j.runParts(r, args, &p)
}

// partsMax is the most parts that a request can have.
const partsMax = 1<<16 - 1
