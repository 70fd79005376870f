package repl

import (
	"fmt"
	"strings"

	"kvorum/base/quote"
	"kvorum/engine"
	rules "kvorum/rules/repl"
)

// A replica that cannot apply a write of its master. The engine stops the stream in front of the write (engine/failedwrite.go),
// and the machine repairs the data with a full resync (rules/repl/diverged.go). This file connects the two.

// Limits in bytes for the parts of the reason that INFO shows.
const (
	commandShownMax = 64
	replyShownMax   = 200
)

// WriteFailed is called by the engine when the stream ends in front of a write that has failed. No snapshot can begin before
// it returns.
func (f *follower) WriteFailed(w engine.FailedWrite) {
	reply, _, _ := strings.Cut(strings.TrimPrefix(string(w.Reply), "-"), ", with args beginning with") // the arguments are user data
	name := string(w.Command[:min(len(w.Command), commandShownMax)])
	f.diverge(fmt.Sprintf("%s failed: %s", quote.Printable(name), reply[:min(len(reply), replyShownMax)]), w.Partial)
}

// diverge records that the replica lacks a write of its master. partial says that the data are no state of the stream any more.
// The link's goroutine calls it.
func (f *follower) diverge(reason string, partial bool) {
	r := f.node
	if partial { // at once: the machine learns of it later, and files must not name the replication ID meanwhile
		r.MarkReplID("")
		f.unlogged.Store(true)
	}
	f.failed.Store(&rules.FailedWrite{Count: f.lastFailed().Count + 1, Reason: reason, Partial: partial})
	r.log.Warningf("This replica has diverged from its master after offset %d: %s. It applies and acknowledges nothing more until a full resync has replaced its data.",
		r.eng.Feed.Offset(), reason)
}

// lastFailed returns the last write that has failed, the zero value if none has. Any goroutine.
func (f *follower) lastFailed() rules.FailedWrite {
	if failed := f.failed.Load(); failed != nil {
		return *failed
	}
	return rules.FailedWrite{}
}

// StreamError is called by the engine for each error reply to a command of the master's stream.
func (f *follower) StreamError(e engine.StreamError) {
	name := f.canonicalName([][]byte{e.Command})
	f.node.logSentError("replica", "master", e.Reply, name)
	if f.node.settings.Load().panics {
		panic(fmt.Sprintf("This replica panicked sending an error to its master after processing the command '%s'", name))
	}
}
