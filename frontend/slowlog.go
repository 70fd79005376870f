package frontend

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"kvorum/base/clock"
	"kvorum/client"
	"kvorum/command"
	"kvorum/config"
	"kvorum/engine"
	"kvorum/netloop"
)

// entryLimits say how much of a request an entry keeps: at most args arguments, and bytes bytes of each.
type entryLimits struct{ args, bytes int }

// followEntryLimits is the hook of slowlog-entry-max-argc and slowlog-entry-max-string-len.
func (f *Frontend) followEntryLimits() error {
	limits := &entryLimits{int(f.Config.Int("slowlog-entry-max-argc")), int(f.Config.Memory("slowlog-entry-max-string-len"))}
	f.Slowlog.limits.Store(limits)
	f.LargeRequests.limits.Store(limits)
	f.LargeReplies.limits.Store(limits)
	return nil
}

const redacted = "(redacted)"

// Slowlog is a log of commands, slow ones or those with large requests or replies: a queue of at most max entries.
// It implements command.SlowlogHost. Any goroutine may use it.
type Slowlog struct {
	mu     sync.Mutex
	list   []command.SlowEntry // oldest first
	max    int
	on     bool // the log's threshold is not negative: commands are recorded
	nextID int64
	limits atomic.Pointer[entryLimits]
}

// recordSlow is a hook of the engine: it adds an entry for a slow command. The session and the
// arguments are borrowed. If the command has changed the threshold, the new threshold applies to
// it.
func (f *Frontend) recordSlow(slow engine.Slow) {
	if limit := f.eng.Settings().SlowlogUsec; limit < 0 || slow.Duration < limit {
		return
	}
	if client.IsPoll(slow.Session.Name, slow.Spec.FullName()) { // COMPAT: slowlog-polls: Redis logs every slow command
		return
	}
	f.record(&f.Slowlog, slow)
}

// record adds an entry to one of the logs.
func (f *Frontend) record(l *Slowlog, slow engine.Slow) {
	s, asRedis8 := slow.Session, f.eng.Settings().AsRedis8
	hidden := secrets(slow.Spec, slow.Args)
	if name := slow.Spec.FullName(); asRedis8 && (name == "acl|getuser" || name == "acl|deluser") {
		for i := 2; i < len(slow.Args); i++ {
			hidden[i] = true
		}
	}
	e := command.SlowEntry{
		UnixSec: slow.UnixMs / clock.MsPerSec, Usec: slow.Duration, Bytes: int64(slow.Bytes), Args: l.limits.Load().clip(slow.Args, hidden), ConnName: s.Name,
	}
	if s.Peer != nil {
		e.Addr = s.Peer.RemoteAddr()
	}
	if c, ok := s.Peer.(*netloop.Conn); ok && slow.Bytes == 0 { // a large reply may be noticed off the loop
		e.WaitUsec = waitUsec(c, slow.Duration)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if asRedis8 && l.max == 0 {
		return // Redis 7.2 numbers the entry before it drops it
	}
	e.ID = l.nextID
	l.nextID++
	l.list = append(l.list, e)
	l.trimLocked()
}

func (l *Slowlog) trimLocked() {
	if over := len(l.list) - l.max; over > 0 && l.on {
		clear(l.list[:over]) // release the dropped entries now: the array keeps them until append moves to a new one
		l.list = l.list[over:]
	}
}

// waitUsec returns how long a command that took tookUs microseconds had waited before: from the
// moment when its loop heard of the client. For a long command this time was noted when it left
// the loop.
func waitUsec(c *netloop.Conn, tookUs int64) int64 {
	loop := c.Loop()
	waited := (loop.Server().Mono()-loop.Now)/clock.NsPerUs - tookUs
	if cl, ok := c.Data.(*Client); ok {
		if cl.waitUsec >= 0 {
			return int64(cl.waitUsec)
		}
		waited += int64(cl.slicedUsec)
	}
	return max(waited, 0)
}

// setMax changes the largest number of entries.
func (l *Slowlog) setMax(n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.max = int(n)
	l.trimLocked()
}

// SetOn says whether slow commands are being recorded. While they are not, entries over the limit
// stay in the log, as in Redis.
func (l *Slowlog) SetOn(on bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.on = on
	l.trimLocked()
}

// clip copies the arguments, shortened; hidden ones are replaced by a note.
func (limits *entryLimits) clip(args [][]byte, hidden map[int]bool) []string {
	n := len(args)
	shown := n
	if n > limits.args {
		shown = limits.args - 1
	}
	list := make([]string, 0, min(n, limits.args))
	for i, arg := range args[:shown] {
		switch {
		case hidden[i]:
			list = append(list, redacted)
		case len(arg) > limits.bytes:
			list = append(list, fmt.Sprintf("%s... (%d more bytes)", arg[:limits.bytes], len(arg)-limits.bytes))
		default:
			list = append(list, string(arg))
		}
	}
	if shown < n {
		list = append(list, fmt.Sprintf("... (%d more arguments)", n-shown))
	}
	return list
}

// secrets returns the indexes of the arguments that hold passwords.
func secrets(spec *command.Spec, args [][]byte) map[int]bool {
	hidden := map[int]bool{}
	switch spec.FullName() {
	case "auth":
		for i := 1; i < len(args); i++ {
			hidden[i] = true
		}
	case "acl|setuser", "shared|prepare", "shared|merge":
		for i := 2; i < len(args); i++ {
			hidden[i] = true
		}
	case "hello":
		for i := 2; i+2 < len(args); i++ {
			if len(args[i]) == len("AUTH") && (args[i][0]|0x20) == 'a' && (args[i][1]|0x20) == 'u' {
				hidden[i+1], hidden[i+2] = true, true
				i += 2
			}
		}
	case "migrate":
		hidePasswords(args, hidden)
	case "config|set":
		for i := 2; i+1 < len(args); i += 2 {
			if config.Redact(string(args[i])) {
				hidden[i+1] = true
			}
		}
	}
	return hidden
}

// hidePasswords adds the passwords and user names among the options of a MIGRATE command to
// hidden.
func hidePasswords(args [][]byte, hidden map[int]bool) {
	const options = 6
	for i := options; i < len(args); i++ {
		switch strings.ToLower(string(args[i])) {
		case "copy", "replace":
			// These options have no argument to hide.
		case "auth":
			i++
			hidden[i] = true
		case "auth2":
			hidden[i+1], hidden[i+2] = true, true
			i += 2
		default:
			return // the keys begin here, or the request is invalid
		}
	}
}

// Entries implements command.SlowlogHost.
func (l *Slowlog) Entries(count int) []command.SlowEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := min(count, len(l.list))
	list := make([]command.SlowEntry, n)
	for i := range list {
		list[i] = l.list[len(l.list)-1-i]
	}
	return list
}

// Len implements command.SlowlogHost.
func (l *Slowlog) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.list)
}

// Reset implements command.SlowlogHost. The ids of later entries continue the old ones.
func (l *Slowlog) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.list = nil
}
