package proxy

import (
	"kvorum/proxy/backend"
	"kvorum/resp"
)

// Servers do not replicate their script caches, and a script that a client has loaded through one proxy may be run through another one,
// which does not have its source, at any master, also after a failover. So SCRIPT LOAD and SCRIPT FLUSH go to the replicas, too, and a
// server that joins the pool or is promoted gets all scripts that were loaded through this proxy. No client waits for either: a replica
// that hangs delays nothing.

// scriptHolder is a server that should have the loaded scripts. A replica that is promoted is another one: it gets the scripts once more,
// in case it has missed some.
type scriptHolder struct {
	address string
	replica bool
}

// spreadScripts sends the loaded scripts to the servers that are new in the view. pool.mu is held, and the event loops have been given the
// layout.
func (pool *Pool) spreadScripts() {
	before := pool.scriptHolders
	pool.scriptHolders = map[scriptHolder]bool{}
	if pool.view == nil || !pool.setup.options.follows() {
		return
	}
	var added []scriptHolder
	note := func(h scriptHolder) {
		if h.address == "" {
			return
		}
		pool.scriptHolders[h] = true
		if !before[h] {
			added = append(added, h)
		}
	}
	for _, sh := range pool.view.Shards {
		note(scriptHolder{sh.Master.Address, false})
		for _, address := range sh.Candidates {
			note(scriptHolder{address, true})
		}
	}
	if len(added) == 0 {
		return
	}
	b := pool.loopPools[0]
	b.loop.net.Post(func() {
		texts := pool.scripts.allLoaded()
		if len(texts) == 0 {
			return
		}
		var requests []byte
		for _, text := range texts {
			requests = resp.AppendCommand(requests, []byte("SCRIPT"), []byte("LOAD"), text)
		}
		for _, h := range added {
			b.backendAt(h.address).Query(backend.Kind{Proto: 2, Use: backend.ScriptLoads}, requests, len(texts), nil)
		}
	})
}

// sendToReplicas sends a request of the client to the replicas of all masters, and does not wait for their replies.
func (j *job) sendToReplicas(args [][]byte) {
	pool := j.loopPool.pool
	var addresses []string
	pool.mu.Lock()
	for h := range pool.scriptHolders {
		if h.replica {
			addresses = append(addresses, h.address)
		}
	}
	pool.mu.Unlock()

	request := resp.AppendCommand(nil, args...)
	for _, address := range addresses {
		j.loopPool.backendAt(address).Query(backend.Kind{Login: j.kind.Login, Proto: 2, Use: backend.ScriptLoads}, request, 1, nil)
	}
}
