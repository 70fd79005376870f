package backend

import (
	"bytes"

	"kvorum/proxy/order"
	"kvorum/resp"
)

// A script has to be at its server before EVALSHA is: after NOSCRIPT the requests behind it have run, and it would run out of order.
// So the first call of a script on a connection has SCRIPT LOAD in front of it, unless it is EVAL: a server never evicts a script that
// was loaded, and some applications generate scripts without end. A server that restarts gets new connections.

// scriptsMax is how many names a connection remembers.
const scriptsMax = 4096

// scriptNames are the scripts that a connection has called.
type scriptNames struct {
	names      map[string]struct{}
	unsure     []string // those of names whose first call may have no reply yet
	generation uint64
}

// NoteCall reports whether a script is called for the first time on the connection. A new generation says that scripts were flushed.
func (k *Conn) NoteCall(name []byte, generation uint64) (first bool) {
	const nameSize = 40
	s := &k.scripts
	if _, known := s.names[string(name)]; known && s.generation == generation || len(name) != nameSize {
		return false
	}
	if s.names == nil || s.generation != generation || len(s.names) >= scriptsMax {
		*s = scriptNames{names: map[string]struct{}{}, generation: generation}
	}
	kept := string(name)
	s.names[kept], s.unsure = struct{}{}, append(s.unsure, kept)
	return true
}

// noteError forgets the scripts that an error reply, such as LOADING, may have kept from the server. Sending them again does not help
// a user without the permission, and ERR and WRONGTYPE are about the request itself, mostly another client's.
func (s *scriptNames) noteError(reply []byte) {
	for _, code := range [...]string{"-NOPERM ", "-ERR ", "-WRONGTYPE "} {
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
