// Package acl knows users, their passwords and their rules: what a request may do. It knows the
// commands by the numbers, names and categories of their rows, and nothing about connections.
//
//	words of ACL SETUSER, user lines, ACL files ──► Rules ──► published for a User
//	a request ──► User.Limits ── nil: everything is allowed
//	                          └─ Rules.Passes ── no ──► Rules.Check ──► Reason ──► Log
//
// A User stays the same as long as a user of this name exists, so sessions refer to it, and a change
// holds for their next request. Any goroutine may call the methods of Users, User and Log.
//
// I1: published Rules never change. I2: the user default always exists. I3: the rules of a deleted
// user allow nothing. I4: the words in which rules are printed give the same rules when they are
// read.
package acl

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// DefaultName is the name of the user of clients that have not logged in.
const DefaultName = "default"

// User is a name that clients can log in with.
type User struct {
	name     string
	rules    atomic.Pointer[Rules]
	limits   atomic.Pointer[Rules] // nil while the rules allow everything
	sessions atomic.Int64          // see CountSession
}

// Name returns the name of the user; sessions of the server itself have no user, which Redis shows as
// "(superuser)".
func (u *User) Name() string {
	if u == nil {
		return "(superuser)"
	}
	return u.name
}

// Rules returns the rules in force.
func (u *User) Rules() *Rules { return u.rules.Load() }

// Limits returns the rules in force, or nil if they allow everything, or if there is no user. Cost:
// one load and one comparison.
func (u *User) Limits() *Rules {
	if u == nil {
		return nil
	}
	return u.limits.Load()
}

// Gone reports whether the user was deleted.
func (u *User) Gone() bool { return u != nil && u.Rules().gone }

// CountSession notes that a session has authenticated as the user (change is 1), or is not this user any more (-1).
func (u *User) CountSession(change int64) { u.sessions.Add(change) }

// HasSessions reports whether any session has authenticated as the user, and still is this user.
func (u *User) HasSessions() bool { return u.sessions.Load() > 0 }

// publish puts the rules of a user in force.
func (us *Users) publish(u *User, r *Rules) {
	former := u.rules.Swap(r.ready())
	limits := r
	if r.everything() {
		limits = nil
	}
	formerLimits := u.limits.Swap(limits)
	if former != nil && !r.gone && limits != formerLimits {
		us.changes.Add(1)
	}
}

// PermissionChanges returns a number that grows whenever the permissions of an existing user may have changed.
func (us *Users) PermissionChanges() int64 { return us.changes.Load() }

// Users are all users of a server.
type Users struct {
	Commands *Commands
	Log      Log

	mu          sync.RWMutex
	byName      map[string]*User
	shared      map[string]*Rules // the rules of shared users, nil for a deleted one: see shared.go
	first       *User             // the user default
	allChannels atomic.Bool       // new users may use all channels: acl-pubsub-default
	changes     atomic.Int64      // see PermissionChanges
}

// New returns the users of a server without any configuration: the user default, who may do
// everything without a password.
func New(cs *Commands) *Users {
	us := &Users{Commands: cs, first: &User{name: DefaultName}, shared: map[string]*Rules{}}
	us.Log.SetMax(LogMax)
	us.publish(us.first, defaultRules(cs))
	us.byName = map[string]*User{DefaultName: us.first}
	return us
}

// SetAllChannels says whether new users may use all channels.
func (us *Users) SetAllChannels(on bool) { us.allChannels.Store(on) }

// Default returns the user of clients that have not logged in.
func (us *Users) Default() *User { return us.first }

// NeedsNoPassword reports whether any password is right for the user default.
func (us *Users) NeedsNoPassword() bool { return us.first.Rules().noPassword }

// Open reports whether clients that have not logged in may send commands.
func (us *Users) Open() bool {
	r := us.first.Rules()
	return r.noPassword && r.on
}

// Find returns a user, nil if there is none of this name.
func (us *Users) Find(name string) *User {
	us.mu.RLock()
	defer us.mu.RUnlock()
	return us.byName[name]
}

// All returns all users, in the order of their names' bytes.
func (us *Users) All() []*User {
	us.mu.RLock()
	defer us.mu.RUnlock()
	return slices.SortedFunc(maps.Values(us.byName), func(a, b *User) int { return strings.Compare(a.name, b.name) })
}

// Login returns the user that a name and a password belong to, or nil if they are wrong or the user
// may not log in.
func (us *Users) Login(name, password []byte) *User {
	u := us.Find(string(name))
	r := us.first.Rules()
	if u != nil {
		r = u.Rules()
	}
	right := r.isPassword(password) // in any case, so that the time does not tell which users exist
	if u == nil || !r.on || !right && !r.noPassword {
		return nil
	}
	return u
}

// Enabled returns the user of a name if it may authenticate, else nil.
func (us *Users) Enabled(name string) *User {
	if u := us.Find(name); u != nil && u.Rules().on {
		return u
	}
	return nil
}

// Set changes a user as the words of ACL SETUSER demand, all or none, or adds one. narrowed tells that
// the user has lost channels: subscribers may have to go. The error has the text for the reply.
func (us *Users) Set(name string, words []string) (u *User, narrowed bool, err error) {
	return us.set(name, words, true)
}

// SetForRedis does what Set does, but returns ErrDatabases instead of giving a user a first rule that Redis cannot read.
func (us *Users) SetForRedis(name string, words []string) (u *User, narrowed bool, err error) {
	return us.set(name, words, false)
}

func (us *Users) set(name string, words []string, mayRestrict bool) (u *User, narrowed bool, err error) {
	us.mu.Lock()
	defer us.mu.Unlock()
	all := us.allChannels.Load()
	var r *Rules
	if u = us.byName[name]; u != nil {
		r = u.Rules().clone()
	} else {
		r = newRules(us.Commands, all)
	}
	mayRestrict = mayRestrict || r.RestrictsDatabases()
	if err := r.applyAll(us.Commands, words, all); err != nil {
		return nil, false, err
	}
	if !mayRestrict && r.RestrictsDatabases() {
		return nil, false, ErrDatabases
	}
	if u == nil {
		u = &User{name: name}
		us.byName[name] = u
	} else {
		narrowed = !r.hearsLike(u.Rules())
	}
	us.publish(u, r)
	return u, narrowed, nil
}

// SetPassword gives the user default a password, the only one, or none at all: requirepass.
func (us *Users) SetPassword(password string) {
	words := []string{"resetpass", ">" + password}
	if password == "" {
		words[1] = "nopass"
	}
	if _, _, err := us.Set(DefaultName, words); err != nil {
		panic("acl: " + err.Error()) // these words are always right
	}
}

// Delete removes users and returns those that existed. Their sessions have to be ended. The user
// default stays.
func (us *Users) Delete(names []string) (gone []*User) {
	us.mu.Lock()
	defer us.mu.Unlock()
	for _, name := range names {
		if u := us.byName[name]; u != nil && u != us.first {
			delete(us.byName, name)
			us.bury(u)
			gone = append(gone, u)
		}
	}
	return gone
}

// bury takes all permissions from a user who was deleted.
func (us *Users) bury(u *User) {
	r := newRules(us.Commands, false)
	r.gone = true
	us.publish(u, r)
}

// hearsLike reports whether the rules surely allow all subscriptions that others allow.
func (r *Rules) hearsLike(old *Rules) bool {
	if slices.ContainsFunc(r.selectors, func(s *selector) bool { return s.allChannels }) {
		return true
	}
	kept := make(map[string]bool)
	for _, s := range r.selectors {
		for i := range s.channels {
			kept[s.channels[i].text] = true
		}
	}
	for _, s := range old.selectors {
		if s.allChannels {
			return false
		}
		for i := range s.channels {
			if !kept[s.channels[i].text] {
				return false
			}
		}
	}
	return true
}

// Line returns the line of ACL LIST, which ACL files have, too.
func (u *User) Line() string {
	return "user " + u.name + " " + strings.Join(u.Rules().words(), " ")
}

// ValidName reports whether a user can have a name.
func ValidName(name string) bool { return !hasBlank(name) }
