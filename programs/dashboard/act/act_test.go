package act

import (
	"testing"

	"kvorum/admin/text"
)

func TestUnfinishedCountIsANewRisk(t *testing.T) {
	exact, unfinished := []text.Phrase{text.Say("risk.purge", 0)}, []text.Phrase{text.Say("risk.purge.least", 0)}
	if namesAll(exact, unfinished) {
		t.Error("a plan that deletes no key is applied although the keys could not be counted again")
	}
	if !namesAll(unfinished, exact) || !namesAll(unfinished, unfinished) {
		t.Error("a plan with an unfinished count cannot be applied")
	}
}
