package engine

import (
	"math"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/data/load"
	"kvorum/resp"
)

// What takes long is told to the server: commands above the threshold of the
// slow log, and whatever is above that of the latency monitor. A Worker keeps one
// number for both, so a command that is in time costs one comparison. The same number makes the reporter look at
// every command of a batch that may have a large request, and at all commands while their load is counted (meter.go). A second
// comparison finds large replies.

// Names of the latency monitor's events about commands.
const (
	EventCommand     = "command"
	EventFastCommand = "fast-command" // a command with the flag fast took long
)

// reporter tells the server of what a worker did for long, and of large requests and replies.
type reporter struct {
	*conditions
	e   *Engine
	ctx *command.Ctx
	out *output

	from        int64 // the reporter looks at a command that took at least this many ticks
	replyFrom   int   // smallest size of a large reply; the reporter looks at each command once the worker's output is this long
	usualFrom   int64 // value of from for batches without a large request
	requestFrom int   // smallest size of a large request, in bytes
	input       int   // bytes of the running batch or transaction

	slowFrom int64 // a command that took fewer ticks is not slow
	queuedAt int   // offset in the output of the reply to a transaction's running command
	meter    meter
}

// adopt takes over new settings.
func (r *reporter) adopt() {
	r.slowFrom, r.requestFrom, r.replyFrom, r.meter.slots = math.MaxInt64, math.MaxInt, math.MaxInt, nil
	if s := r.settings; !r.loads {
		r.slowFrom, r.requestFrom, r.replyFrom, r.meter.slots = r.threshold(), s.LargeRequest, s.LargeReply, s.SlotLoad
	}
	r.countIn(r.meter.hot)
}

// countIn has the keys of commands counted in hot, which may be nil.
func (r *reporter) countIn(hot *load.HotKeys) {
	r.meter.hot, r.usualFrom = hot, r.slowFrom
	if r.meter.on() && !r.loads {
		r.usualFrom = math.MinInt64
	}
	r.expect(r.input)
}

// expect is called before a batch or a transaction is executed. input is the size of all its requests in bytes.
func (r *reporter) expect(input int) {
	r.input, r.from = input, r.usualFrom
	if input >= r.requestFrom {
		r.from = math.MinInt64
	}
}

// expectReply is called for a reply of size bytes that is not all in the worker's output.
func (r *reporter) expectReply(size int) {
	if size >= r.replyFrom {
		r.from = math.MinInt64
	}
}

// threshold returns the ticks from which on a command is looked at: the lower
// of the thresholds in force.
func (r *reporter) threshold() int64 {
	const never = math.MaxInt64
	from, s := int64(never), r.settings
	if s.SlowlogUsec >= 0 && s.SlowlogUsec < never/clock.NsPerUs {
		from = r.e.clock.NsToTicks(s.SlowlogUsec * clock.NsPerUs)
	}
	if s.LatencyMs > 0 && s.LatencyMs < never/clock.NsPerUs/clock.UsPerMs {
		from = min(from, r.e.clock.NsToTicks(s.LatencyMs*clock.UsPerMs*clock.NsPerUs))
	}
	// Rounding must not lose what lies on the threshold, and two readings of the
	// counter may be out of order by a little.
	return from - reportSlackTicks
}

const reportSlackTicks = 1 << 10

// report looks at a command that took spent ticks, and whose reply is at the end of the worker's output.
func (r *reporter) report(s *command.Session, spec *command.Spec, args [][]byte, spent int64) {
	reply := r.out.replySize()
	if s.Flags&command.InExec != 0 {
		reply = len(r.out.B) - r.queuedAt
	}
	r.reportSized(s, spec, args, spent, reply)
}

// reportSized tells the server of a command that is slow or large, and counts the command's load. reply is the size of the reply in bytes.
func (r *reporter) reportSized(s *command.Session, spec *command.Spec, args [][]byte, spent int64, reply int) {
	if spent >= r.slowFrom {
		r.reportSlow(s, spec, args, spent)
	}
	request := 0
	switch {
	case r.loads, s.Flags&command.InScript != 0:
		return
	case spec.Mode == command.Transaction: // the time and the replies of its commands and of their Tasks have been counted one by one
		request, reply, spent = requestBytes(args), 0, 0
	case s.Flags&command.Internal != 0:
		request, reply = requestBytes(args), 0
	default:
		request = requestBytes(args)
		r.e.reportLarge(r.e.hooks.OnLargeRequest, r.requestFrom, Slow{Session: s, Spec: spec, Args: args, UnixMs: r.ctx.Now, Bytes: request})
		r.e.reportLarge(r.e.hooks.OnLargeReply, r.replyFrom, Slow{Session: s, Spec: spec, Args: args, UnixMs: r.ctx.Now, Bytes: reply})
		if s.Flags&command.InExec != 0 {
			reply += queuedBytes
		}
	}
	if r.meter.on() {
		r.meter.note(spec, args, load.SlotCost{Ns: uint64(r.e.clock.TicksToNs(max(spent, 0))), In: uint64(request), Out: uint64(reply)})
	}
}

// reportLarge tells a hook of a request or a reply if it has at least from bytes.
func (e *Engine) reportLarge(hook func(Slow), from int, large Slow) {
	if large.Bytes >= from && hook != nil && large.Spec.Flags&command.SkipSlowlog == 0 {
		hook(large)
	}
}

// followLate returns a Task that runs the Task of a command of a transaction, and then looks at its time and its reply.
func (r *reporter) followLate(s *command.Session, q *command.Queued, task command.Task) command.Task {
	if s.Flags&command.Internal != 0 {
		return task
	}
	e, from, m := r.e, r.replyFrom, r.meter.forTask()
	large := Slow{Session: s, Spec: q.Spec, Args: q.Args, UnixMs: r.ctx.Now}
	return func(out *resp.Writer) {
		size, began := out.Size(), e.clock.MonoNs()
		task(out)
		large.Bytes = max(out.Size()-size, 0)
		e.reportLarge(e.hooks.OnLargeReply, from, large)
		if m.on() {
			m.note(large.Spec, large.Args, load.SlotCost{Ns: uint64(e.clock.MonoNs() - began), Out: uint64(large.Bytes)})
		}
	}
}

// reportSlow tells of a command that took spent ticks, if it is above a threshold.
func (r *reporter) reportSlow(s *command.Session, spec *command.Spec, args [][]byte, spent int64) {
	us := r.e.clock.TicksToNs(spent) / clock.NsPerUs
	set := r.settings
	if set.LatencyMs > 0 {
		event := EventCommand
		if spec.Flags&command.Fast != 0 {
			event = EventFastCommand
		}
		r.sampleUs(event, us, s, spec, args)
	}
	if set.SlowlogUsec >= 0 && us >= set.SlowlogUsec && spec.Flags&command.SkipSlowlog == 0 && r.e.hooks.OnSlow != nil {
		r.e.hooks.OnSlow(Slow{Session: s, Spec: spec, Args: args, UnixMs: r.ctx.Now, Duration: us})
	}
}

// Sample tells the latency monitor that something other than a command held the
// goroutine for some ticks. Nothing happens when the monitor is off. Called by the
// worker's goroutine; cost: one branch when off.
func (w *Worker) Sample(event string, spent int64) { w.reporter.sample(event, spent) }

func (r *reporter) sample(event string, spent int64) {
	if r.settings.LatencyMs > 0 {
		r.sampleUs(event, r.e.clock.TicksToNs(spent)/clock.NsPerUs, nil, nil, nil)
	}
}

// sampleUs tells the latency monitor of an event that took us microseconds: a command of session s, or
// background work if s is nil.
func (r *reporter) sampleUs(event string, us int64, s *command.Session, spec *command.Spec, args [][]byte) {
	ms := us / clock.UsPerMs
	if ms < r.settings.LatencyMs || r.e.hooks.OnLatency == nil {
		return
	}
	if s == nil {
		r.e.hooks.OnLatency(event, ms, nil)
		return
	}
	by := command.LatencyCause{Command: spec.FullName(), Bytes: r.out.replySize(), Client: "internal", ClientName: s.Name}
	for _, a := range args {
		by.Bytes += len(a)
	}
	if s.Peer != nil {
		by.Client = s.Peer.RemoteAddr()
	}
	r.e.hooks.OnLatency(event, ms, &by)
}
