package admin

import (
	"cmp"
	"slices"
	"strings"

	"kvorum/admin/plan"
	"kvorum/admin/text"
)

// Refusal is the error of an operation that would harm keys, and of its dry run. The operation has changed nothing that the findings
// are about, and will fail again until somebody applies their remedies or sets Options.Force.
type Refusal struct {
	Findings plan.Findings

	override string
}

// Remedies returns what to do about the findings, each sentence once.
func (r *Refusal) Remedies() (list []text.Phrase) {
	for _, f := range r.Findings {
		remedy := f.Kind.Remedy()
		if !slices.ContainsFunc(list, func(p text.Phrase) bool { return p.Key == remedy.Key }) {
			list = append(list, remedy)
		}
	}
	return list
}

// Error returns a line for each finding and each remedy, and one with the override, if that helps.
func (r *Refusal) Error() string {
	var lines []string
	for _, f := range r.Findings {
		lines = append(lines, f.String())
	}
	for _, remedy := range r.Remedies() {
		lines = append(lines, remedy.Error())
	}
	outcome := "These keys were not moved."
	if r.Findings.Forcible() {
		outcome += " To move them all the same, add " + r.override + "."
	}
	return "*** " + strings.Join(append(lines, outcome), "\n*** ")
}

// refuseGrave returns a *Refusal with the grave ones among some findings, unless Force overrides them. It shows the others.
//
// COMPAT: manager-refusals: redis-cli moves the keys without a word.
func (s *session) refuseGrave(findings plan.Findings) error {
	var grave, accepted plan.Findings
	for _, f := range findings {
		if f.Grave && !(s.Force && f.Kind.Forcible()) {
			grave = append(grave, f)
		} else {
			accepted = append(accepted, f)
		}
	}
	s.showFindings(accepted, "%s")
	if grave == nil {
		return nil
	}
	return &Refusal{Findings: grave, override: s.forceOption()}
}

func (o *Options) forceOption() string { return cmp.Or(o.ForceOption, "--force") }
