package plan

import "kvorum/admin/text"

// Kind says what a check has found. Its value is the key of a sentence in package text, which also says what the arguments mean.
type Kind string

// Finding is a harm that an operation can do, or has done.
type Finding struct {
	Kind Kind
	Args []any
}

// Phrase returns the finding for a front end that translates it.
func (f Finding) Phrase() text.Phrase { return text.Say(string(f.Kind), f.Args...) }

// String returns the finding in English sentences.
func (f Finding) String() string { return f.Phrase().Error() }

// Findings are in the order in which they are shown.
type Findings []Finding

func (fs *Findings) add(kind Kind, args ...any) { *fs = append(*fs, Finding{kind, args}) }
