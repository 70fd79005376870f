package acked

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// Outcome is what a writer was told. The constants are ordered by how much they say for the presence of the write.
type Outcome int

// The outcomes of a write. An error reply is Refused only if it rules out that the write was executed, as MOVED does.
const (
	Refused Outcome = iota
	Unknown         // no reply, or an error that leaves the outcome open
	Acknowledged
)

// Write is one attempt to store a value.
type Write[V comparable] struct {
	Value          V
	Outcome        Outcome
	Sent, Answered time.Time // optional; for messages and the rules of tests, not for the checks
}

// History has writes in the order in which they were sent. A value identifies its write: it occurs again only if the writer has retried.
// The caller synchronizes access.
type History[V comparable] []Write[V]

// Record appends a write that has just got its outcome.
func (h *History[V]) Record(value V, outcome Outcome) {
	*h = append(*h, Write[V]{Value: value, Outcome: outcome, Answered: time.Now()})
}

// CheckSet compares the history with the values that were found, in any order. A value that is present twice is Doubled even if it was
// retried. The findings are in the order of the history, followed by those of values that were never sent.
func (h History[V]) CheckSet(found []V) Findings[V] {
	copies := make(map[V]int, len(found))
	for _, value := range found {
		copies[value]++
	}
	var findings Findings[V]
	deciding := h.decidingAttempts()
	for i, w := range h {
		if deciding[w.Value] != i {
			continue
		}
		if w.Outcome == Acknowledged && copies[w.Value] == 0 {
			findings = append(findings, Finding[V]{Lost, i, w})
		}
		if copies[w.Value] > 1 {
			findings = append(findings, Finding[V]{Doubled, i, w})
		}
		if w.Outcome == Refused && copies[w.Value] > 0 {
			findings = append(findings, Finding[V]{PresentButRefused, i, w})
		}
	}
	for _, value := range found {
		if _, sent := deciding[value]; !sent {
			findings = append(findings, Finding[V]{NeverSent, -1, Write[V]{Value: value, Outcome: Unknown}})
		}
	}
	return findings
}

// CheckList is CheckSet for a list to which one writer has appended. It also reports each write whose first copy stands behind a later
// write. That includes writes of unknown outcome, which a slow network may deliver late: a test with such a network excepts them.
func (h History[V]) CheckList(found []V) Findings[V] {
	findings := h.CheckSet(found)
	unseen := h.decidingAttempts()
	newest := -1
	for _, value := range found {
		i, isFirstCopy := unseen[value]
		if !isFirstCopy {
			continue
		}
		delete(unseen, value)
		if i < newest {
			findings = append(findings, Finding[V]{OutOfOrder, i, h[i]})
		}
		newest = max(newest, i)
	}
	return findings
}

// decidingAttempts returns for each value the index of its first attempt with the highest Outcome.
func (h History[V]) decidingAttempts() map[V]int {
	deciding := make(map[V]int, len(h))
	for i, w := range h {
		earlier, retried := deciding[w.Value]
		if !retried || w.Outcome > h[earlier].Outcome {
			deciding[w.Value] = i
		}
	}
	return deciding
}

// Finding is a violation by one write. Of a retried write it has the first attempt with the highest Outcome.
type Finding[V comparable] struct {
	Kind  Kind
	Index int // in the history; -1 for NeverSent
	Write[V]
}

// Err describes the finding. The error wraps its Kind.
func (f Finding[V]) Err() error {
	if f.Outcome == Acknowledged && !f.Answered.IsZero() {
		return fmt.Errorf("write %v, acknowledged at %s, is %w", f.Value, f.Answered.Format("15:04:05.000 MST"), f.Kind)
	}
	return fmt.Errorf("write %v is %w", f.Value, f.Kind)
}

// Findings is the result of a check. It is empty if all rules hold.
type Findings[V comparable] []Finding[V]

// Except returns the findings that a test does not permit.
func (fs Findings[V]) Except(permitted func(Finding[V]) bool) Findings[V] {
	return slices.DeleteFunc(slices.Clone(fs), permitted)
}

// Only returns the findings of one kind. A test that records only acknowledged writes, but reads others too, asks for Lost.
func (fs Findings[V]) Only(kind Kind) Findings[V] {
	return fs.Except(func(f Finding[V]) bool { return f.Kind != kind })
}

// Has reports whether a value has a finding of a kind.
func (fs Findings[V]) Has(kind Kind, value V) bool {
	return slices.ContainsFunc(fs, func(f Finding[V]) bool { return f.Kind == kind && f.Value == value })
}

// Err returns nil if there are no findings. Otherwise the error has a line for each of the first and last five, and wraps their kinds.
func (fs Findings[V]) Err() error {
	const shownAtEachEnd = 5
	var lines []error
	for i, f := range fs {
		if i < shownAtEachEnd || i >= len(fs)-shownAtEachEnd {
			lines = append(lines, f.Err())
		} else if i == shownAtEachEnd {
			lines = append(lines, fmt.Errorf("(%d more)", len(fs)-2*shownAtEachEnd))
		}
	}
	return errors.Join(lines...)
}
