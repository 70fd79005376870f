package backend

import (
	"bytes"

	"kvorum/proxy/order"
	"kvorum/resp"
)

// A script has to be at its server before EVALSHA is: after NOSCRIPT the requests behind it have run, and it would run out of order.
// So the first call of a script on a connection brings its text. A server that restarts gets new connections.

// scriptsMax is how many names a connection remembers.
const scriptsMax = 4096

// scriptNames are the scripts that a connection has called.
type scriptNames struct {
	names      map[string]*uint64 // with the number of calls by name
	unsure     []string           // those of names whose first call may have no reply yet
	generation uint64
}

// NoteCall reports whether a script is called for the first time on the connection, and how often it has been called by its name. A new
// generation says that scripts were flushed.
func (k *Conn) NoteCall(name []byte, byName bool, generation uint64) (first bool, callsByName uint64) {
	const nameSize = 40
	if len(name) != nameSize {
		return false, 0
	}
	s := &k.scripts
	calls := s.names[string(name)]
	first = calls == nil || s.generation != generation
	if first {
		if s.names == nil || s.generation != generation || len(s.names) >= scriptsMax {
			*s = scriptNames{names: map[string]*uint64{}, generation: generation}
		}
		kept := string(name)
		calls = new(uint64)
		s.names[kept], s.unsure = calls, append(s.unsure, kept)
	}
	if byName {
		*calls++
	}
	return first, *calls
}

// noteError forgets the scripts that an error reply, such as LOADING, may have kept from the server. Sending them again does not help
// a user without the permission, and WRONGTYPE is about a request that was executed.
func (s *scriptNames) noteError(reply []byte) {
	for _, code := range [...]string{"-NOPERM ", "-WRONGTYPE "} {
		if bytes.HasPrefix(reply, []byte(code)) {
			return
		}
	}
	for _, name := range s.unsure {
		delete(s.names, name)
	}
	s.unsure = s.unsure[:0]
}

// ForgetScripts is told that the server lacks a script that it should have, so its scripts have been flushed or evicted.
func (p *Backend) ForgetScripts() {
	for _, k := range p.Shared {
		k.scripts = scriptNames{}
	}
}

// LoadScript sends SCRIPT LOAD. Only noteError needs the reply.
func (k *Conn) LoadScript(text []byte) {
	request := resp.AppendCommand(nil, []byte("SCRIPT"), []byte("LOAD"), text)
	k.Send(request)
	k.Ask(&order.Question{Asker: &query{}}, 1, len(request), k.Backend.Group.Loop.Now())
}
