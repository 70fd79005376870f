package proxy

import (
	"bytes"
	"sync"
	"time"

	"kvorum/base/ascii"
	"kvorum/proxy/wire"
)

// To check FCALL without keys (scriptkeyless.go) the proxy needs the source of the function. A pool fetches all libraries once in functionsTTL,
// by the job of one client, while other clients use the previous table. A call of a function that the table lacks always fetches them.

// functionsTTL is how long a change of the libraries may go unnoticed that has not passed through this proxy.
const functionsTTL = time.Second

// functionTable is what a pool knows of the functions at its servers. It never changes.
type functionTable struct {
	reaches map[string]func() *reach // by name in lower case; a library is scanned when it is first called
	expires int64                    // netloop.Server.Mono
}

// reach returns what a function calls; nil if the table does not have it.
func (t *functionTable) reach(name []byte) *reach {
	if scan := t.reaches[ascii.Lower(string(name))]; scan != nil {
		return scan()
	}
	return nil
}

// cachedFunctions returns the pool's table; nil if it has to be fetched.
func (b *loopPool) cachedFunctions() *functionTable {
	if t := b.pool.scripts.functions.Load(); t != nil && b.loop.net.Now < t.expires {
		return t
	}
	return nil
}

// findFunctionReach returns what the function of FCALL calls; nil if it does not exist, or if no server has answered, which problem says.
func (j *job) findFunctionReach(_ *rule, args [][]byte) (calls *reach, problem []byte) {
	cache := &j.loopPool.pool.scripts.functions
	old, interim := cache.Load(), &functionTable{}
	if old != nil {
		calls = old.reach(args[1])
		if calls != nil && j.loop.now() < old.expires {
			return calls, nil
		}
		*interim = *old
	}
	interim.expires = j.loop.now() + int64(functionsTTL)
	cache.CompareAndSwap(old, interim) // fails if another client fetches them, too
	libraries, problem := j.askForSource("FUNCTION", "LIST", "WITHCODE")
	if problem != nil {
		return calls, problem
	}
	if wire.IsError(libraries) && !bytes.HasPrefix(libraries, []byte("-ERR unknown command")) { // Redis 6 has no functions
		return &reach{hidden: true}, nil
	}
	fetched := j.loop.proxy.functionTableOf(libraries)
	fetched.expires = j.loop.now() + int64(functionsTTL)
	cache.CompareAndSwap(interim, fetched) // fails if the libraries have changed meanwhile
	return fetched.reach(args[1]), nil
}

// functionTableOf reads a reply to FUNCTION LIST WITHCODE.
func (p *Proxy) functionTableOf(libraries []byte) *functionTable {
	table := &functionTable{reaches: map[string]func() *reach{}}
	for _, library := range wire.Elements(libraries) {
		functions := wire.Elements(fieldOf(library, "functions"))
		scan := sync.OnceValue(func() *reach {
			found := p.reachOf(wire.Text(fieldOf(library, "library_code")))
			found.shared = len(functions) > 1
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
