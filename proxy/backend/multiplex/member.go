package multiplex

import (
	"net"
	"slices"
	"sync"
)

// Receiver is told what happens to the connection of a member. The methods are called one after the other, and must not wait.
type Receiver interface {
	// Opened says that the connection is made.
	Opened()
	// Replies gets replies, which may be cut anywhere and belong to the receiver. The receiver calls done when it has dealt with them.
	Replies(b []byte, done func())
	// Ended says that the connection has ended, or could not be made. err is nil if the server has closed the connection.
	Ended(err error)
}

// Set has the connections that members can join, by keys of the type K. The zero value is ready.
type Set[K comparable] struct {
	mu      sync.Mutex
	sockets map[K]*socket
}

// Member is one user of a connection.
type Member struct {
	socket *socket
	db     int
	to     Receiver
}

// Join returns a new member of the connection with a key, for requests to a database. If there is no such connection, a goroutine makes
// one by dial.
func (s *Set[K]) Join(key K, db int, to Receiver, dial func() (net.Conn, error)) *Member {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := &Member{db: db, to: to}
	if t := s.sockets[key]; t != nil && t.admit(m) {
		return m
	}
	t := newSocket()
	t.admit(m)
	if s.sockets == nil {
		s.sockets = map[K]*socket{}
	}
	s.sockets[key] = t
	go func() {
		t.run(dial)
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.sockets[key] == t {
			delete(s.sockets, key)
		}
	}()
	return m
}

// Close ends all connections.
func (s *Set[K]) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.sockets {
		t.end(net.ErrClosed)
	}
}

// admit adds a member, unless the connection has ended.
func (t *socket) admit(m *Member) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ended {
		return false
	}
	m.socket, t.members = t, append(t.members, m)
	if t.conn != nil {
		m.to.Opened()
	}
	return true
}

// Handshake sends the member's first requests, which log in and select its database. They belong to the connection from now on.
func (m *Member) Handshake(requests []byte) {
	m.socket.add(batch{from: m, requests: requests, handshake: true})
}

// Send sends whole requests, which belong to the connection from now on. The handshake must have its replies.
func (m *Member) Send(requests []byte) { m.socket.add(batch{from: m, requests: requests}) }

// Leave ends the membership. Requests that the member has sent may still be executed, and their replies are dropped. The last member
// closes the connection.
func (m *Member) Leave() {
	t := m.socket
	t.mu.Lock()
	defer t.mu.Unlock()
	t.members = slices.DeleteFunc(t.members, func(other *Member) bool { return other == m })
	if len(t.members) == 0 {
		t.endLocked(nil)
	}
}

// Break closes the connection for all members, because the server does not work. Each member is told the error.
func (m *Member) Break(err error) { m.socket.end(err) }

// Oldest reports whether no member of the connection has joined before this one. Counting such members counts connections.
func (m *Member) Oldest() bool {
	t := m.socket
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.members) > 0 && t.members[0] == m
}

// Conn returns the connection, for questions to the system about it; nil while it is being made.
func (m *Member) Conn() net.Conn {
	t := m.socket
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.conn
}
