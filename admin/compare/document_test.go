package compare

import "testing"

func TestDocumentsAreComparedByValue(t *testing.T) {
	text := func(document string) string { return string(canonicalDocument([]byte(document))) }
	if text(`{"a":2.50,"b":[1e3]}`) != text(`{"b":[1000.0],"a":2.5}`) {
		t.Error("the spelling of numbers or the order of members counts")
	}
	if text(`[123456789012345678901234567890]`) == text(`[1.2345678901234568e29]`) {
		t.Error("an integer that has lost digits is taken for the same")
	}
	if text(`[9007199254740992]`) == text(`[9007199254740993]`) {
		t.Error("two large integers are taken for the same")
	}
}
