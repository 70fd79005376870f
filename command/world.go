package command

import (
	"kvorum/base/capability"
	"kvorum/resp"
)

// World is the engine as handlers see it. It lets a long command that goes on without locks look at the
// data again, slice by slice.
type World interface {
	// Pass returns a pass for one goroutine, until its Close.
	Pass() Pass
	// SetLongFrom makes commands leave their loops that look at n elements or more; 0: LongSteps.
	// Exclusive.
	SetLongFrom(n int)
	// SlowScript returns the error that clients get because a script runs for long, "" if none does.
	SlowScript() (refusal string)
	// Dialect returns where the JSON commands come from that the server replays.
	Dialect() Dialect
	// MayFeed declares that a write may need a capability, and reports whether the replicas and the master have it: see feed.Feed.MayUse.
	MayFeed(capability.Capability) bool
	// CanAffordCopy reports whether a temporary copy of so many bytes fits the bound of working memory, or below maxmemory.
	CanAffordCopy(bytes int) bool
	// AddWorkingMemory changes by so many bytes what running commands have declared with Ctx.ExpectMemory and Ctx.Draft.
	AddWorkingMemory(need, draft int)
	// CountUncertain counts a replayed write whose result may differ from that at its origin, and returns their number.
	CountUncertain() int64
	// SlowFunction returns the function that runs for long, nil if none does.
	SlowFunction() *SlowFunction
	// AllowInScripts lets scripts use all commands, for tests, or no longer. Exclusive.
	AllowInScripts(all bool)
	// KillScript ends the script, or the function, that runs for long, or returns the error why it does
	// not.
	KillScript(function bool) (refusal string)
}

// SlowFunction is a function that runs for long.
type SlowFunction struct {
	Name string
	Args [][]byte // the request; borrowed
	Ms   int64    // how long the function has run
}

// Pass lets a goroutine hold shards for a slice of its work: between Enter and
// Leave no exclusive command runs, and shards may be locked. A slice should
// take well under a millisecond.
type Pass interface {
	// Reserve waits until the command that replies to out may take so many bytes of working memory, which it has until Close. It is
	// called once at most, before the first slice.
	Reserve(bytes int, out *resp.Writer)
	Enter()
	Leave()
	// Rest lets others have the processor if it is their turn. It is called outside of
	// slices, every few microseconds of work that needs none.
	Rest()
	// Refusal returns the error of a read that may not look its key up again, "" if it may. It is called in a slice.
	Refusal() string
	Close()
}

// NoPass is the pass of a handler, which runs inside a batch already.
type NoPass struct{}

// Reserve does nothing.
func (NoPass) Reserve(int, *resp.Writer) {}

// Enter does nothing.
func (NoPass) Enter() {}

// Leave does nothing.
func (NoPass) Leave() {}

// Rest does nothing.
func (NoPass) Rest() {}

// Refusal returns "".
func (NoPass) Refusal() string { return "" }

// Close does nothing.
func (NoPass) Close() {}

// Help replies the help of a container: a title with the name that the client has used, the lines,
// and a line about HELP itself.
func (c *Ctx) Help(lines ...string) {
	c.W.Array(len(lines) + 3)
	c.W.Simple(AsciiUpper(c.Args[0]) + " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:")
	for _, line := range lines {
		c.W.Simple(line)
	}
	c.W.Simple("HELP")
	c.W.Simple("    Print this help.")
}
