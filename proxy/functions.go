package proxy

import (
	"sync"
	"time"

	"kvorum/base/ascii"
	"kvorum/proxy/backend"
	"kvorum/proxy/wire"
)

// To check FCALL without keys (scriptkeyless.go) the proxy needs the source of the function. A pool fetches all libraries at most once in
// functionsTTL, by the job of one client. Other clients do not wait for it: they use the previous table, or go unchecked if there is none.

// functionsTTL is how long a change of the libraries may go unnoticed that has not passed through this proxy.
const functionsTTL = time.Second

// functionTable is what a pool knows of the functions at its servers. It never changes.
type functionTable struct {
	reaches map[string]func() *reach // by name in lower case; a library is scanned when it is first called
	unknown bool                     // the server has not listed its libraries
	expires int64                    // netloop.Server.Mono
}

// reach returns what a function calls.
func (t *functionTable) reach(name []byte) *reach {
	if scan := t.reaches[ascii.Lower(string(name))]; scan != nil {
		return scan()
	}
	return &reach{unsure: t.unknown}
}

// cachedFunctions returns the pool's table; nil if it has to be fetched.
func (b *loopPool) cachedFunctions() *functionTable {
	if t := b.pool.scripts.functions.Load(); t != nil && b.loop.net.Now < t.expires {
		return t
	}
	return nil
}

// functions returns the pool's table, and fetches it if it has expired.
func (j *job) functions() *functionTable {
	cache := &j.loopPool.pool.scripts.functions
	old, interim := cache.Load(), &functionTable{}
	if old != nil {
		if j.loop.now() < old.expires {
			return old
		}
		*interim = *old
	}
	interim.expires = j.loop.now() + int64(functionsTTL)
	claimed := cache.CompareAndSwap(old, interim)
	if !claimed {
		return j.functions()
	}
	fetched := j.fetchFunctions()
	fetched.expires = j.loop.now() + int64(functionsTTL)
	cache.CompareAndSwap(interim, fetched) // fails if the libraries have changed meanwhile
	return fetched
}

// fetchFunctions asks a server for the source of its libraries. It does not wait for a failover.
func (j *job) fetchFunctions() *functionTable {
	key := j.liveKey(backend.Kind{Proto: 2}, j.loopPool.anyKey())
	list := func(who *backend.Login) []byte {
		e := newSubrequest(key, true, wire.Words("FUNCTION", "LIST", "WITHCODE")...)
		e.noWait = true
		return j.runAs(backend.Kind{Login: who, Proto: 2, Use: backend.Heavy}, e)
	}
	libraries := list(nil)
	if wire.IsError(libraries) && !wire.LacksAnswer(libraries) && j.kind.Login != nil { // the client's user may have a permission that the pool's user lacks
		libraries = list(j.kind.Login)
	}

	proxy, table := j.loop.proxy, &functionTable{reaches: map[string]func() *reach{}, unknown: wire.IsError(libraries)}
	for _, library := range wire.Elements(libraries) {
		functions := wire.Elements(fieldOf(library, "functions"))
		scan := sync.OnceValue(func() *reach {
			found := proxy.reachOf(wire.Text(fieldOf(library, "library_code")))
			if len(functions) > 1 { // a call may belong to another function
				return &reach{unsure: *found != reach{}}
			}
			return found
		})
		for _, f := range functions {
			table.reaches[ascii.Lower(string(wire.Text(fieldOf(f, "name"))))] = scan
		}
	}
	return table
}

// changeFunctions serves FUNCTION LOAD, DELETE, FLUSH and RESTORE.
func (j *job) changeFunctions(r *rule, args [][]byte) []byte {
	reply := j.everywhere(r, args)
	j.loopPool.pool.scripts.functions.Store(nil)
	return reply
}

// fieldOf returns the value of a field in a reply that has names and values in turn; null if it lacks the field.
func fieldOf(reply []byte, name string) []byte {
	for pairs := wire.Elements(reply); len(pairs) >= 2; pairs = pairs[2:] {
		if string(wire.Text(pairs[0])) == name {
			return pairs[1]
		}
	}
	return []byte("$-1\r\n")
}
