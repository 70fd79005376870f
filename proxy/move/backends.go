package move

import (
	"maps"
	"sync"
	"sync/atomic"

	"kvorum/client"
)

// Report.Placement covers only the names of the servers. A proxy may have another server under one of these names than the import has, and
// the keys there would be lost. Addresses cannot settle that: the proxy and the import may run on different machines.

// Backend is the server that a proxy uses under a name. It has what the server has told last.
type Backend struct {
	Address  string `json:"address,omitempty"` // as in the file; "" if Sentinels name the server
	Reached  bool   `json:"reached,omitempty"` // it has accepted a connection
	RunID    string `json:"id,omitempty"`      // "" if it has not answered INFO
	MasterID string `json:"master,omitempty"`  // its replication ID, if it is a replica
}

// Is reports whether a backend with a run_id is a process, or a replica of it.
func (b Backend) Is(p Process) bool {
	return b.RunID == p.RunID || p.Position.Continues(b.MasterID)
}

// backends are those of a proxy, by their names. Any goroutine may use them.
type backends struct {
	mu         sync.Mutex
	known      map[string]Backend
	unreported atomic.Bool // one has changed since the last call of report
}

func (bs *backends) report() map[string]Backend {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	bs.unreported.Store(false)
	return maps.Clone(bs.known)
}

// note records the answer of a server to INFO, and reports whether it differs from what was known.
func (bs *backends) note(name string, p Process) bool {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	b := bs.known[name]
	b.Reached = true
	if p.RunID != "" {
		b.RunID, b.MasterID = p.RunID, p.masterID()
	}
	if b == bs.known[name] {
		return false
	}
	bs.known[name] = b
	bs.unreported.Store(true)
	return true
}

// forgetIDs drops what is known about a server that Sentinels name, when they name another one or are no longer asked.
func (bs *backends) forgetIDs(name string) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if b := bs.known[name]; b.Address == "" && b != (Backend{}) {
		bs.known[name] = Backend{}
		bs.unreported.Store(true)
	}
}

// trackBackends keeps Report.Backends up to date, also while the keys are in the cluster: a rollback needs it.
func (w *Watcher) trackBackends() {
	w.backends.known = map[string]Backend{}
	for name, address := range w.Backends {
		w.backends.known[name] = Backend{Address: address}
	}
	for name := range w.Backends {
		go func() {
			for last := ""; w.ctx.Err() == nil; w.pause() {
				if w.AddressOf(name) != last {
					w.backends.forgetIDs(name)
				}
				if c, err := w.DialBackend(name); err == nil { // otherwise the requests for this server tell what is wrong
					last = w.AddressOf(name)
					w.trackBackend(name, last, c)
				}
			}
		}()
	}
}

// trackBackend asks a server for its IDs for as long as it answers and has its name.
func (w *Watcher) trackBackend(name, address string, c *client.Conn) {
	defer c.Close()
	for ; w.ctx.Err() == nil && w.AddressOf(name) == address; w.pause() {
		info, err := client.AskStatus(c.Do)
		if w.backends.note(name, processOf(name, info)) {
			w.pollSoon()
		}
		if err != nil && !client.IsReply(err) {
			return
		}
	}
}
