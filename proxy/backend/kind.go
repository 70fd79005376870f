package backend

import "unique"

// Use says what a connection is for.
type Use uint8

const (
	Light          Use = iota // requests of all clients
	Heavy                     // requests of all clients that may take long or have large replies
	PasswordChecks            // nothing but AUTH, by which passwords are checked
	Urgent                    // what must not wait behind other requests: SCRIPT KILL, FUNCTION KILL, and PING to a former master
	ScriptLoads               // nothing but SCRIPT LOAD and SCRIPT FLUSH for which nobody waits; the server may be a replica
	Private                   // requests of one client at a time
	Subscription              // messages: see Subscribers
)

// ConnName is the name that a connection has at its server. The zero value means none.
type ConnName = unique.Handle[string]

// Kind is all that the handshake of a connection depends on. Clients share a connection if they need the same kind.
type Kind struct {
	Login   *Login // nil: the pool's own user
	Name    ConnName
	DB      int32 // database as clients count
	Proto   uint8 // version of the protocol of replies: 2 or 3
	Use     Use
	NoTouch bool // CLIENT NO-TOUCH
	Replica bool // the server is asked as a replica
}

// CarriesRequests reports whether connections of the kind carry the ordinary requests of all clients.
func (a *Kind) CarriesRequests() bool { return a.Use <= Heavy }

// equals does what == does, without the call that the compiler makes of it.
func (a *Kind) equals(b *Kind) bool {
	return a.Use == b.Use && a.Login == b.Login && a.Name == b.Name && a.DB == b.DB && a.Proto == b.Proto && a.NoTouch == b.NoTouch && a.Replica == b.Replica
}
