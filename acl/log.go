package acl

import (
	"slices"
	"sync"
	"sync/atomic"
)

// LogMax is the number of entries that a log keeps if nobody says otherwise.
const LogMax = 128

// Entries about the same refusal are merged if the older one is among the newest ones and not too old.
const (
	mergeMs    = 60_000
	mergeAmong = 10
)

// Entry is a refusal in the log, or several that are alike.
type Entry struct {
	Reason  Reason
	Context string // toplevel, multi, lua
	Object  string // name of the command, key or channel, or number of the database
	User    string
	Client  string // line of CLIENT LIST for the latest client

	// The log sets these.

	Count     uint64
	ID        int64
	CreatedMs int64 // Unix time of the first refusal
	UpdatedMs int64 // Unix time of the latest refusal
}

var reasonNames = [reasonCount]string{DeniedDatabase: "database", DeniedCommand: "command", DeniedKey: "key", DeniedChannel: "channel", DeniedLogin: "auth", DeniedCertificate: "tls-cert"}

// String returns the name that ACL LOG shows.
func (r Reason) String() string { return reasonNames[r] }

// Text returns what a user is told who may not run a command.
func (r Reason) Text(user, command string) string {
	switch r {
	case DeniedDatabase:
		return "No permissions to access database"
	case DeniedKey:
		return "No permissions to access a key"
	case DeniedChannel:
		return "No permissions to access a channel"
	}
	return "User " + user + " has no permissions to run the '" + command + "' command"
}

// ErrAtExec returns the error for a command of a transaction that was allowed when it was queued; "" for Allowed.
func (r Reason) ErrAtExec() string {
	const changed = "-NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. " +
		"This command is no longer allowed for the following reason: "
	switch r {
	case Allowed:
		return ""
	case DeniedDatabase:
		return changed + "no permission"
	case DeniedKey:
		return changed + "no permission to touch the specified keys"
	case DeniedChannel:
		return changed + "no permission to access one of the channels used as arguments"
	}
	return changed + "no permission to execute the command or subcommand"
}

// Explain does what Text does, and names the database, key or channel: ACL DRYRUN.
func (r Reason) Explain(user, command, object string) string {
	if r == DeniedDatabase {
		return "User " + user + " has no permissions to access database " + object
	}
	if r == DeniedKey || r == DeniedChannel {
		return "User " + user + " has no permissions to access the '" + object + "' " + r.String()
	}
	return r.Text(user, command)
}

// Log keeps the latest refusals.
type Log struct {
	counts [reasonCount]atomic.Uint64
	max    atomic.Int64

	mu      sync.Mutex
	entries []Entry // the newest last
	nextID  int64
}

// SetMax says how many entries the log keeps. A smaller number holds from the next entry on.
func (l *Log) SetMax(count int64) { l.max.Store(count) }

// Count returns how many refusals there were for a reason since ResetCounts.
func (l *Log) Count(r Reason) uint64 { return l.counts[r].Load() }

// ResetCounts sets all counts to zero.
func (l *Log) ResetCounts() {
	for i := range l.counts {
		l.counts[i].Store(0)
	}
}

// Add counts a refusal at nowMs, and adds it to the log or to an entry that is like it.
func (l *Log) Add(e Entry, nowMs int64) {
	l.counts[e.Reason].Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	e.Count, e.CreatedMs, e.UpdatedMs = 1, nowMs, nowMs
	for i := len(l.entries) - 1; i >= max(len(l.entries)-mergeAmong, 0); i-- {
		if old := l.entries[i]; old.isLike(&e) {
			old.Count++
			old.Client, old.UpdatedMs = e.Client, nowMs
			l.entries = append(slices.Delete(l.entries, i, i+1), old)
			return
		}
	}
	e.ID = l.nextID
	l.nextID++
	l.entries = append(l.entries, e)
	if extra := int64(len(l.entries)) - l.max.Load(); extra > 0 {
		l.entries = slices.Delete(l.entries, 0, int(extra))
	}
}

func (e *Entry) isLike(o *Entry) bool {
	gapMs := e.UpdatedMs - o.UpdatedMs
	return e.Reason == o.Reason && e.Context == o.Context && e.Object == o.Object && e.User == o.User &&
		max(gapMs, -gapMs) <= mergeMs
}

// Entries returns up to count entries, the newest first.
func (l *Log) Entries(count int64) []Entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := int(min(max(count, 0), int64(len(l.entries))))
	list := slices.Clone(l.entries[len(l.entries)-n:])
	slices.Reverse(list)
	return list
}

// Reset removes all entries. The numbers of later ones go on.
func (l *Log) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = nil
}
