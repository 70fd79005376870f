package proxy

import (
	"unique"

	"kvorum/proxy/backend"
)

// With ClientOptions.ForwardNames, servers see the names of clients in their slow log and in CLIENT LIST: the name is a part of backend.Kind,
// so only clients with the same name share a connection.

// forwardName lets the client's next request take a connection with the client's name. The name changes only while no request of the client is
// on a connection, because requests keep their order on one connection only, and not between WATCH and EXEC.
func (s *session) forwardName() {
	have, want := "", ""
	if s.kind.Name != (backend.ConnName{}) {
		have = s.kind.Name.Value()
	}
	if s.layout.options.Clients.ForwardNames {
		want = s.name
	}
	if have == want || s.Owed() || s.watch != nil {
		return
	}
	s.kind.Name = (backend.ConnName{})
	if want != "" {
		s.kind.Name = unique.Make(want)
	}
	s.review()
}
