// Package handover has a replica take over the role of a master before the master ends, as package rules/handover decides.
//
//	Run ─► driver.Core, Machine ─► questions to replicas and Sentinels, changes of the Master
//
// The Sentinels are found by the messages that they publish through the master (Heard).
//
// Who may call what: any goroutine may call Heard.Note and Heard.Alive. Run waits for other
// servers, so it needs a goroutine of its own. Everything that takes time happens on it, one thing after the other.
//
// The package must not touch data or end the server.
package handover

import (
	"context"
	"crypto/tls"
	"errors"
	"strconv"
	"syscall"
	"time"

	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/client/resolve"
	"kvorum/nodes/driver"
	rules "kvorum/rules/handover"
)

const askTimeout = time.Second // longest wait for a reply of another server

// Master is the server that hands over.
type Master interface {
	// IsReplica reports whether the server is the replica of another one by now.
	IsReplica() bool
	// Failover begins a coordinated failover to any replica, and returns why it cannot. The server
	// becomes a replica, or a master again after timeout.
	Failover(timeout time.Duration) error
	// FailingOver reports whether a coordinated failover is under way.
	FailingOver() bool
	// Pause lets writes wait until Resume.
	Pause()
	Resume()
	// HasReplicas reports whether at least one replica is connected.
	HasReplicas() bool
	// InStep reports whether all replicas have the whole stream.
	InStep() bool
	// Follow makes the server a replica of another one.
	Follow(host string, port int)
	Log(text string)
}

// Options are what Run needs.
type Options struct {
	Master   Master
	Heard    *Heard
	RunID    string // run ID of the Master, as INFO shows it
	User     string // how to log in at Sentinels, or at replicas of a cluster, that want a password
	Password string
	// Shard returns what is known of the other nodes of the shard if the server is a node of a cluster;
	// otherwise Shard is nil.
	Shard func() rules.Shard
	TLS   func() *tls.Config // returns the settings for connections to other servers, or nil for plain ones; may be nil

	Resolver *resolve.Resolver // the network and its host names; nil for the operating system's
}

// world is what the Core of a handover acts on.
type world struct {
	*Options
	ctx     context.Context
	links   map[rules.LinkID]*client.Conn
	updated <-chan struct{}      // closed when the next message of a Sentinel comes
	todo    []func() rules.Event // what the machine has begun and takes time; an event may be nil
	over    bool
	err     error // why the handover has failed; valid when it is over
}

// Run makes a replica the new master, and returns when every Sentinel that is alive knows it, or why
// it is not possible.
func Run(ctx context.Context, o Options) error {
	m := rules.New()
	if o.Shard != nil {
		m = rules.NewNode()
	}
	w := &world{Options: &o, ctx: ctx, links: make(map[rules.LinkID]*client.Conn)}
	core := driver.New[rules.View, rules.Event, rules.Action](m, w, false)
	began := time.Now()
	nowMs := func() int64 { return time.Since(began).Milliseconds() + 1 }
	core.Change(nowMs(), func() { m.Begin(nowMs(), w.left().Milliseconds(), w.View()) }, nil)
	stopped := ctx.Done()
	for !w.over {
		if len(w.todo) > 0 {
			job := w.todo[0]
			w.todo = w.todo[1:]
			if e := job(); e != nil {
				core.Step(nowMs(), e)
			}
			continue
		}
		select {
		case <-stopped:
			stopped = nil
			core.Step(nowMs(), rules.Stopped{})
		case <-w.updated:
			core.Tick(nowMs())
		case <-time.After(time.Duration(m.Deadline()-nowMs()) * time.Millisecond):
			core.Tick(nowMs())
		}
	}
	for _, job := range w.todo { // the last changes of the Master
		job()
	}
	return w.err
}

// View implements driver.World.
func (w *world) View() rules.View {
	s := rules.View{IsReplica: w.Master.IsReplica(), FailingOver: w.Master.FailingOver(), HasReplicas: w.Master.HasReplicas()}
	s.InStep = s.HasReplicas && w.Master.InStep()
	if w.Shard != nil {
		s.Shard = w.Shard()
	}
	var hellos []Hello
	hellos, w.updated = w.Heard.Alive(time.Now())
	for _, h := range hellos {
		s.Sentinels = append(s.Sentinels, rules.Sentinel{
			Address: client.Address(h.IP, h.Port), IP: h.IP, Port: h.Port, Master: h.Name,
			MasterHost: h.MasterHost, MasterPort: h.MasterPort, ConfigEpoch: h.ConfigEpoch,
		})
	}
	return s
}

// Do implements driver.World. What takes time is only begun here.
func (w *world) Do(a rules.Action) {
	later := func(job func() rules.Event) { w.todo = append(w.todo, job) }
	change := func(job func()) { later(func() rules.Event { job(); return nil }) }
	switch a := a.(type) {
	case rules.Log:
		w.Master.Log(a.Text)
	case rules.Done:
		w.over = true
		if a.Reason != "" {
			w.err = errors.New(a.Reason)
		}
	case rules.HangUp:
		if c := w.links[a.Link]; c != nil {
			delete(w.links, a.Link)
			c.Close()
		}
	case rules.Connect:
		later(func() rules.Event { return w.connect(a) })
	case rules.Ask:
		later(func() rules.Event { return w.ask(a) })
	case rules.Failover:
		later(w.failover)
	case rules.Pause:
		later(func() rules.Event { w.Master.Pause(); return rules.Replied{} })
	case rules.Resume:
		change(w.Master.Resume)
	case rules.Follow:
		change(func() { w.Master.Follow(a.Host, a.Port) })
	}
}

// Write implements driver.World. Nobody calls it, because the machine has no state to be saved.
func (w *world) Write() {}

// Sync implements driver.World. Nobody calls it either.
func (w *world) Sync() {}

// Hasten implements driver.World. Run checks the machine's deadline anyway.
func (w *world) Hasten() {}

// left returns how long the handover may still take.
func (w *world) left() time.Duration {
	if end, ok := w.ctx.Deadline(); ok {
		return time.Until(end)
	}
	return askTimeout
}

func (w *world) failover() rules.Event {
	if err := w.Master.Failover(w.left()); err != nil {
		return rules.Broken{Reason: err.Error()}
	}
	return rules.Replied{}
}

// connect connects to another server and logs in.
func (w *world) connect(a rules.Connect) rules.Event {
	c, info, err := w.login(w.ctx, a.Address)
	if err != nil {
		return rules.Broken{Reason: err.Error(), Refused: errors.Is(err, syscall.ECONNREFUSED)}
	}
	w.links[a.Link] = c
	status := nodeinfo.Parse(info)
	return rules.Connected{Link: a.Link, Ours: status.Product == nodeinfo.Kvorum, Itself: status.RunID == w.RunID}
}

// ask sends a request to another server and waits for the reply.
func (w *world) ask(a rules.Ask) rules.Event {
	c := w.links[a.Link]
	if c == nil {
		return nil // the machine has hung up meanwhile
	}
	reply, err := c.Do(a.Words...)
	if err != nil {
		return rules.Broken{Reason: err.Error()}
	}
	e := rules.Replied{Text: string(reply.Str), IsError: reply.IsError()}
	if len(reply.Elems) == 2 {
		if port, err := strconv.Atoi(string(reply.Elems[1].Str)); err == nil {
			e.Host, e.Port = string(reply.Elems[0].Str), port
			e.Address = client.Address(e.Host, port)
		}
	}
	return e
}

// login connects to a server, with the password if the server wants one, and returns its INFO.
func (o *Options) login(ctx context.Context, address string) (*client.Conn, string, error) {
	d := client.Dialer{Timeout: askTimeout, Resolver: o.Resolver}
	if o.TLS != nil {
		d.TLS = o.TLS()
	}
	c, err := d.Dial(ctx, address)
	if err != nil {
		return nil, "", err
	}
	d.User, d.Password = o.User, o.Password // a Sentinel may need none, or have no such user
	info, _, err := d.CallOrAuth(c, "INFO", "server")
	if err != nil {
		c.Close()
		return nil, "", err
	}
	return c, string(info.Str), nil
}
