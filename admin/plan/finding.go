package plan

import (
	"slices"
	"strings"

	"kvorum/admin/text"
)

// Kind says what a check has found. Its value is the key of a sentence in package text, which also says what the arguments mean.
// Those that code tells apart have constants.
type Kind string

// The kinds that are Inherent.
const (
	LeftWithoutSlots   Kind = "risk.emptied"
	ReplicaReset       Kind = "risk.reset"
	ReplicasReassigned Kind = "risk.orphans"
)

// Inherent reports whether a finding only spells out what was asked for. That is worth a line in a dialog, but no warning.
func (k Kind) Inherent() bool {
	return k == LeftWithoutSlots || k == ReplicaReset || k == ReplicasReassigned
}

// remedies has the keys of the sentences that Remedy returns.
var remedies = map[Kind]string{
	ExceedsMaxmemory: "remedy.memory", ExceedsSystemMemory: "remedy.memory", MayExceedMaxmemory: "remedy.memory",
	WeakerPersistence: "remedy.persistence", AsynchronousTarget: "remedy.async", TargetCannotCommit: "remedy.replicas",
	RevivesKeys: "remedy.misplaced", RevivesKeysOfTarget: "remedy.misplaced",
}

// Remedy returns what to do about a Grave finding of Migration, Collection or Revival.
func (k Kind) Remedy() text.Phrase { return text.Say(remedies[k]) }

// Forcible reports whether an operation can succeed despite a Grave finding.
func (k Kind) Forcible() bool { return k != TargetCannotCommit }

// IsLoss reports whether a finding says what has happened to a target, and not what may happen.
func (k Kind) IsLoss() bool { return strings.HasPrefix(string(k), "loss.") }

// Finding is a harm that an operation can do, or has done.
type Finding struct {
	Kind   Kind
	Args   []any
	Grave  bool    // the request is probably a mistake: a front end that cannot ask refuses it, and names the option that overrides that
	Counts []Count // the key counts among Args

	WorstCase bool // the harm is not expected, but cannot be ruled out
}

// Count is a number of keys on which the operator's consent rests.
type Count struct {
	Owner        string // the server or the prefix that has the keys
	Keys         int64
	Lost, Remain bool // what the operation does to them; neither for counts that change together
}

// Tolerance is by how many keys a count that was shown may become worse without a new consent.
func (c Count) Tolerance() int64 { return c.Keys / 10 }

// WorseThan reports whether a count means a greater loss than the one that was shown, beyond its Tolerance.
func (c Count) WorseThan(shown Count) bool {
	losesMore, keepsFewer := c.Lost && c.Keys > shown.Keys+shown.Tolerance(), c.Remain && c.Keys < shown.Keys-shown.Tolerance()
	return c.Owner == shown.Owner && (losesMore || keepsFewer)
}

// Phrase returns the finding for a front end that translates it.
func (f Finding) Phrase() text.Phrase { return text.Say(string(f.Kind), f.Args...) }

// String returns the finding in English sentences.
func (f Finding) String() string { return f.Phrase().Error() }

// Findings are in the order in which they are shown.
type Findings []Finding

// Forcible reports whether all findings are.
func (fs Findings) Forcible() bool {
	return !slices.ContainsFunc(fs, func(f Finding) bool { return !f.Kind.Forcible() })
}

func (fs *Findings) add(kind Kind, args ...any) { *fs = append(*fs, Finding{Kind: kind, Args: args}) }

func (fs *Findings) addGrave(kind Kind, args ...any) {
	*fs = append(*fs, Finding{Kind: kind, Args: args, Grave: true})
}
