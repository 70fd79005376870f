package plan

import (
	"kvorum/base/nodeinfo"
	"kvorum/base/num"
)

// A target is a server that gets keys from a slot migration, an import or a restore.

// The findings of Fit.
const (
	ExceedsMaxmemory    Kind = "risk.fit.maxmemory"
	ExceedsSystemMemory Kind = "risk.fit.system"
	MayExceedMaxmemory  Kind = "risk.maxmemory.target" // only for an Inflow with Max
)

// Inflow is the memory that keys will take at a target, in bytes.
type Inflow struct {
	Likely   int64
	Max      int64 // an upper bound, if Likely assumes that slots or keys are equally large; else 0
	Replaces bool  // the target's present keys are deleted first
}

// Fit returns a finding if a target may evict keys, reject writes or run out of memory when it gets more data.
func Fit(address string, target nodeinfo.Memory, in Inflow) (fs Findings) {
	used := target.Used
	if in.Replaces {
		used = target.Startup
	}
	exceeds := func(size, limit int64) bool { return size > 0 && limit > 0 && used+size > limit }
	human := num.HumanBytes
	switch {
	case exceeds(in.Max, target.Max):
		fs.add(MayExceedMaxmemory, address, human(used), human(target.Max), human(in.Likely), human(in.Max))
		fs[0].WorstCase = !exceeds(in.Likely, target.Max)
	case exceeds(in.Likely, target.Max):
		fs.add(ExceedsMaxmemory, address, human(in.Likely), human(max(target.Max-used, 0)), human(target.Max))
	case target.Max == 0 && exceeds(in.Likely, target.System):
		fs.add(ExceedsSystemMemory, address, human(in.Likely), human(max(target.System-used, 0)), human(target.System))
	}
	return fs
}

// The findings of Losses. Their texts are clauses, such as "HOST:PORT has evicted 5 keys", which the caller continues.
const (
	Restarted  Kind = "loss.restarted"
	Demoted    Kind = "loss.demoted" // its new master may have replaced all keys
	Flushed    Kind = "loss.flushed"
	Evicted    Kind = "loss.evicted"
	Unverified Kind = "loss.unverified" // a status is missing, so Losses cannot tell
)

// Losses returns how a target may have lost keys between two statuses, the worst first. Flushes show in the section commandstats.
func Losses(address string, before, now nodeinfo.Status) (fs Findings) {
	if before.RunID != now.RunID { // its counters have begun again
		fs.add(Restarted, address)
		return fs
	}
	if now.IsReplica() && !before.IsReplica() {
		fs.add(Demoted, address)
	}
	if flushes(now) > flushes(before) {
		fs.add(Flushed, address)
	}
	if evicted := now.Memory.EvictedKeys - before.Memory.EvictedKeys; evicted > 0 {
		fs.add(Evicted, address, evicted)
	}
	return fs
}

func flushes(s nodeinfo.Status) int64 {
	return s.Calls["flushall"] + s.Calls["flushdb"] + s.Calls["cluster|flushslot"]
}
