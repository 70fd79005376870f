package acl

import (
	"errors"
	"slices"
	"strings"
)

// Shared users are set once for a deployment (package rules/shared). Their rules count more than an ACL file: Load puts them in force
// together with the file's users, so there is no moment in which a deleted user exists or a shared one does not. Set and Delete
// change them as any other user, until the next Share or Load.

// Errors of shared users.
var (
	errKeepDefault  = errors.New("The 'default' user cannot be removed")
	errUserName     = errors.New("Usernames can't contain spaces or null characters")
	errNotPrintable = errors.New("These rules cannot be shared: they change when they are printed and read again")
)

// Preview returns the rules, as in ACL LIST, that a shared user has after the words of ACL SETUSER. It changes nothing. A user that
// has never been shared begins with its present rules. forRedis is as in SetForRedis.
func (us *Users) Preview(name string, words []string, forRedis bool) (text string, err error) {
	if !ValidName(name) {
		return "", errUserName
	}
	us.mu.RLock()
	defer us.mu.RUnlock()
	all := us.allChannels.Load()
	r := newRules(us.Commands, all)
	if old, shared := us.shared[name]; old != nil {
		r = old.clone()
	} else if u := us.byName[name]; u != nil && !shared {
		r = u.Rules().clone()
	}
	mayRestrict := !forRedis || r.RestrictsDatabases()
	if err := r.applyAll(us.Commands, words, all); err != nil {
		return "", err
	}
	if !mayRestrict && r.RestrictsDatabases() {
		return "", ErrDatabases
	}
	text = strings.Join(r.words(), " ")
	if again, err := us.read(text); err != nil || !again.printsLike(r) {
		return "", errNotPrintable
	}
	return text, nil
}

// read returns the rules of a text of Preview. They do not depend on acl-pubsub-default.
func (us *Users) read(text string) (*Rules, error) {
	r := newRules(us.Commands, false)
	return r, r.applyAll(us.Commands, strings.Split(text, " "), false)
}

func (r *Rules) printsLike(other *Rules) bool { return slices.Equal(r.words(), other.words()) }

// Share gives a user the rules of a text of Preview, and no others. lost tells that the user has lost channels, so that sessions may
// have to be ended.
func (us *Users) Share(name, text string) (lost bool, err error) {
	if !ValidName(name) {
		return false, errUserName
	}
	r, err := us.read(text)
	if err != nil {
		return false, err
	}
	us.mu.Lock()
	defer us.mu.Unlock()
	us.shared[name] = r
	u := us.byName[name]
	if u == nil {
		u = &User{name: name}
		us.byName[name] = u
	} else {
		lost = !r.hearsLike(u.Rules())
	}
	us.publish(u, r.clone())
	return lost, nil
}

// ShareDeletion deletes a user, and keeps Load from bringing it back. lost tells that it has existed: its sessions have to be ended.
func (us *Users) ShareDeletion(name string) (lost bool, err error) {
	if name == DefaultName {
		return false, errKeepDefault
	}
	us.mu.Lock()
	us.shared[name] = nil
	us.mu.Unlock()
	return len(us.Delete([]string{name})) > 0, nil
}

// Unshare makes a shared user an ordinary one, with the rules that it has now.
func (us *Users) Unshare(name string) {
	us.mu.Lock()
	defer us.mu.Unlock()
	delete(us.shared, name)
}

// UnshareAll makes all shared users ordinary ones, with the rules that they have now.
func (us *Users) UnshareAll() {
	us.mu.Lock()
	defer us.mu.Unlock()
	clear(us.shared)
}

// Drifted reports whether a user is not as Share or ShareDeletion has left it.
func (us *Users) Drifted(name string) bool {
	us.mu.RLock()
	defer us.mu.RUnlock()
	want, shared := us.shared[name]
	u := us.byName[name]
	switch {
	case !shared:
		return false
	case want == nil || u == nil:
		return want != nil || u != nil
	}
	return !want.printsLike(u.Rules())
}

// overlayShared puts the shared users in the place of those of an ACL file. mu is held.
func (us *Users) overlayShared(loaded map[string]*Rules) {
	for name, r := range us.shared {
		if r == nil {
			delete(loaded, name)
		} else {
			loaded[name] = r.clone()
		}
	}
}

// Versions returns the rules that a user has now, nil if it does not exist, and those of a text of Preview.
func (us *Users) Versions(name, text string) (now, next *Rules) {
	next, _ = us.read(text) // Preview has read it
	us.mu.RLock()
	defer us.mu.RUnlock()
	if u := us.byName[name]; u != nil {
		now = u.Rules()
	}
	return now, next
}

// Names reports whether the rules outside of parentheses allow a subcommand by its name or that of its command, and not by a category.
func (r *Rules) Names(command, subcommand string) bool {
	return slices.ContainsFunc(strings.Fields(r.selectors[0].commandRules()), func(word string) bool {
		return word == "+"+command || word == "+"+command+"|"+subcommand
	})
}
