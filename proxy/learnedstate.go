package proxy

import (
	"net/netip"
	"slices"

	"kvorum/client/topology"
	"kvorum/proxy/move"
	"kvorum/proxy/place"
)

// A proxy that has run for long knows what its file does not: the masters after failovers, nodes and Sentinels that have replaced the
// seeds, and the scripts of its clients. A reload keeps this, and a new process gets it from the old one. Later versions read the JSON.

// Learned is what a pool knows of its servers.
type Learned struct {
	Pool     string          `json:"pool"`
	TLS      bool            `json:"tls"` // the addresses are those for TLS
	Memory   topology.Memory `json:"memory"`
	RecordIn recordCluster   `json:"record_in"`
}

// recordCluster is the cluster in which the migration record was read.
type recordCluster struct {
	Seeds []string `json:"seeds,omitempty"`
	TLS   bool     `json:"tls"`
	move.Known
}

// fits reports whether the cluster was found with the same moves_to.
func (c recordCluster) fits(o *MoveOptions) bool {
	return slices.Equal(c.Seeds, o.seeds()) && c.TLS == (o.Access.TLS != nil)
}

// seeds returns the addresses of moves_to.
func (o *MoveOptions) seeds() (addresses []string) {
	for _, n := range o.Nodes {
		addresses = append(addresses, addressOf(n))
	}
	return addresses
}

func hasIPAddress(s place.Server) bool {
	_, err := netip.ParseAddr(s.Host)
	return err == nil
}

// knownRecordCluster returns what the watcher knows. pool.mu is held.
func (pool *Pool) knownRecordCluster() recordCluster {
	o, w := pool.given.options.Move, pool.watcher.Load()
	if o == nil || w == nil {
		return recordCluster{}
	}
	return recordCluster{o.seeds(), o.Access.TLS != nil, w.Cluster()}
}

// Learned returns what the pools know of their servers.
func (p *Proxy) Learned() (all []Learned) {
	for _, pool := range p.allPools() {
		pool.mu.Lock()
		l := Learned{Pool: pool.name, TLS: pool.setup.options.Access.TLS != nil, RecordIn: pool.knownRecordCluster()}
		if f := pool.follower.Load(); f != nil {
			l.Memory = f.Memory()
		}
		pool.mu.Unlock()
		all = append(all, l)
	}
	return all
}

// InheritLearned gives a proxy that has not started what another process has learned. It is called after InheritMigrations.
func (p *Proxy) InheritLearned(all []Learned) {
	for _, pool := range p.allPools() {
		for _, l := range all {
			if l.Pool != pool.name {
				continue
			}
			pool.recordIn = l.RecordIn
			if l.TLS == (pool.setup.options.Access.TLS != nil) {
				pool.memory = l.Memory
			}
		}
	}
}

// Script is a script that a client has sent. Clients such as ioredis send it once for each connection, which outlasts the process.
type Script struct {
	Pool   string `json:"pool"`
	Text   []byte `json:"text"`
	Loaded bool   `json:"loaded,omitempty"` // it came with SCRIPT LOAD
}

// Scripts returns the scripts of all pools that are not in sent, and adds them to it.
func (p *Proxy) Scripts(sent map[string]bool) (all []Script) {
	for _, pool := range p.allPools() {
		t := &pool.scripts
		t.mu.Lock()
		for name, text := range t.texts {
			key, loaded := name+pool.name, t.loaded[name] != nil
			if wasLoaded, known := sent[key]; !known || loaded && !wasLoaded {
				all, sent[key] = append(all, Script{pool.name, text, loaded}), loaded
			}
		}
		t.mu.Unlock()
	}
	return all
}

// InheritScript keeps a script that another process has got. Any goroutine.
func (p *Proxy) InheritScript(s Script) {
	for _, pool := range p.allPools() {
		if pool.name == s.Pool {
			pool.scripts.add(s.Text, s.Loaded)
		}
	}
}
