package trunk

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
	mu     sync.Mutex
	trunks map[K]*trunk
}

// Member is one user of a connection.
type Member struct {
	trunk *trunk
	db    int
	to    Receiver
}

// Join returns a new member of the connection with a key, for requests to a database. If there is no such connection, a goroutine makes
// one by dial.
func (s *Set[K]) Join(key K, db int, to Receiver, dial func() (net.Conn, error)) *Member {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := &Member{db: db, to: to}
	if t := s.trunks[key]; t != nil && t.admit(m) {
		return m
	}
	t := newTrunk()
	t.admit(m)
	if s.trunks == nil {
		s.trunks = map[K]*trunk{}
	}
	s.trunks[key] = t
	go func() {
		t.run(dial)
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.trunks[key] == t {
			delete(s.trunks, key)
		}
	}()
	return m
}

// Close ends all connections.
func (s *Set[K]) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.trunks {
		t.end(net.ErrClosed)
	}
}

// admit adds a member, unless the connection has ended.
func (t *trunk) admit(m *Member) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ended {
		return false
	}
	m.trunk, t.members = t, append(t.members, m)
	if t.conn != nil {
		m.to.Opened()
	}
	return true
}

// Greet sends the member's first requests, which log in and select its database. They belong to the connection from now on.
func (m *Member) Greet(requests []byte) {
	m.trunk.add(parcel{from: m, requests: requests, greets: true})
}

// Send sends whole requests, which belong to the connection from now on. The greeting must have its replies.
func (m *Member) Send(requests []byte) { m.trunk.add(parcel{from: m, requests: requests}) }

// Leave ends the membership. Requests that the member has sent may still be executed, and their replies are dropped. The last member
// closes the connection.
func (m *Member) Leave() {
	t := m.trunk
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.members = slices.DeleteFunc(t.members, func(other *Member) bool { return other == m }); len(t.members) == 0 {
		t.endLocked(nil)
	}
}

// Break closes the connection for all members, because the server does not work. Each member is told the error.
func (m *Member) Break(err error) { m.trunk.end(err) }

// Oldest reports whether no member of the connection has joined before this one. Counting such members counts connections.
func (m *Member) Oldest() bool {
	t := m.trunk
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.members) > 0 && t.members[0] == m
}

// Conn returns the connection, for questions to the system about it; nil while it is being made.
func (m *Member) Conn() net.Conn {
	t := m.trunk
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.conn
}
