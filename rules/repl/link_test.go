package repl_test

import (
	"testing"

	"kvorum/rules/repl"
)

// Only a payload that has been loaded replaces the data. Until then the replica can continue where it was.
func TestInvalidPayloadHeaderKeepsTheData(t *testing.T) {
	for _, header := range []string{"REDIS0011", "+OK", "$", "$-1", "$many", "$EOF:short"} {
		b := newBench(t, config())
		b.connected(5)
		b.step(repl.LinkDown{Reason: "reset"}, "Dial{Host:m Port:1}")
		b.shakeHands(masterID, 101)
		b.step(line("+FULLRESYNC " + otherID + " 700"))
		b.step(line("")) // a master sends empty lines while it makes the snapshot
		b.step(line(header), "Hangup{}")

		b.pass(1000, "Dial{Host:m Port:1}")
		b.shakeHands(masterID, 101)
		if t.Failed() {
			t.Fatalf("after the header %q", header)
		}
	}
}
