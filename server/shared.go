package server

import (
	sharednode "kvorum/nodes/shared"
)

// newShared returns the part that keeps the shared users, settings and libraries.
func (s *Server) newShared() *sharednode.Node {
	return sharednode.New(sharednode.Options{
		Engine: s.eng, Host: s.parts, Repl: s.repl, Config: s.cfg, ConfigMu: &s.cfgMu, Clock: &s.clock, Log: s.log,
		Guard: func(run func()) { s.guard(nil, run) },
	})
}

// openShared puts the shared entries in force before the server listens. Connections to peers may need the certificates.
func (s *Server) openShared() error {
	if s.watches() {
		return nil
	}
	return s.shared.Open(s.stop, s.front.Sockets.Check)
}

// ifShared returns v, or nil if the server has no shared entries.
func (r *report) ifShared(v any) any {
	if r.s.shared.Stats().Digest == "" {
		return nil
	}
	return v
}
