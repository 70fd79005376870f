package backend

import (
	"kvorum/proxy/order"
	"kvorum/resp"
)

// A script has to be at its server before EVALSHA is: after NOSCRIPT the requests behind it have run, and it would run out of order.
// So the first call of a script on a connection has SCRIPT LOAD in front of it. A server that restarts gets new connections.

// scriptsMax is how many names a connection remembers.
const scriptsMax = 4096

// scriptNames are the scripts that a connection has called since the server last replied NOSCRIPT.
type scriptNames struct {
	names      map[string]struct{}
	generation uint64
}

// IsFirstCall reports whether a script is called for the first time on the connection. A new generation says that scripts were flushed.
func (k *Conn) IsFirstCall(name []byte, generation uint64) bool {
	const nameSize = 40
	s := &k.scripts
	if _, known := s.names[string(name)]; known && s.generation == generation || len(name) != nameSize {
		return false
	}
	if s.names == nil || s.generation != generation || len(s.names) >= scriptsMax {
		*s = scriptNames{map[string]struct{}{}, generation}
	}
	s.names[string(name)] = struct{}{}
	return true
}

// LoadScript sends SCRIPT LOAD. Nobody needs the reply: if it fails, so does the call behind it, unless the server has the script.
func (k *Conn) LoadScript(text []byte) {
	request := resp.AppendCommand(nil, []byte("SCRIPT"), []byte("LOAD"), text)
	k.Send(request)
	k.Ask(&order.Question{Asker: &query{}}, 1, len(request), k.Backend.Group.Loop.Now())
}
