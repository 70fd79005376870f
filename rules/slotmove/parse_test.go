package slotmove

import (
	"strings"
	"testing"

	"kvorum/base/slot"
	"kvorum/rules/cluster"
)

// The errors of CLUSTER MIGRATESLOTS are those that the tests of Valkey 9 expect, in the same order.
func TestOrdersAreRefusedAsInValkey(t *testing.T) {
	m := cluster.New(cluster.Settings{Timeout: 1000, Port: 7000, BusPort: 17000}, 1)
	var err error
	m.Change(1, cluster.ServerView{}, func() {
		err = m.SetSlots([]slot.Range{{First: 0, Last: 100}}, true)
	})
	if err != nil {
		t.Fatal(err)
	}
	self, other := m.Self().ID.String(), strings.Repeat("a", 40)
	for line, want := range map[string]string{
		"INVALID 0 1":                     "syntax error",
		"SLOTSRANGE\x00 101 101":          "Slot 101 has no node served.", // as valkey-cli 9.1.2 writes it
		"SLOTSRANGE 0":                    "No end slot for final slot range",
		"SLOTSRANGE 16385 16388":          "Invalid or out of range slot",
		"SLOTSRANGE 16380 16388":          "Invalid or out of range slot",
		"SLOTSRANGE a 0":                  "No slot ranges specified",
		"SLOTSRANGE 0 a":                  "Invalid or out of range slot",
		"SLOTSRANGE 1 0":                  "Start slot number 1 is greater than end slot number 0.",
		"SLOTSRANGE 0 5 3 6":              "Slot range 3-6 overlaps with previous range 0-5.",
		"SLOTSRANGE 3 6 0 5":              "Slot range 0-5 overlaps with previous range 3-6.",
		"SLOTSRANGE 101 101":              "Slot 101 has no node served.",
		"SLOTSRANGE 0 0":                  "syntax error",
		"SLOTSRANGE 0 0 NODE":             "syntax error",
		"SLOTSRANGE 0 0 NODE blah":        "Invalid node name: blah",
		"SLOTSRANGE 0 0 NODE " + other:    "Unknown node name: " + other,
		"SLOTSRANGE 0 0 NODE " + self:     "Target node can not be this node.",
		"SLOTSRANGE 50 60 NODE " + other:  "I am already migrating slot 55.",
		"SLOTSRANGE 10 20 NODE " + self:   "Target node can not be this node.",
		"SLOTSRANGE 10 20 30 30 NODE x y": "Invalid node name: x",
	} {
		var args [][]byte
		for _, word := range strings.Fields(line) {
			args = append(args, []byte(word))
		}
		_, err := ParseOrders(m, args, func(s int) bool { return s == 55 })
		if err == nil || err.Error() != want {
			t.Errorf("%s: %v, want %s", line, err, want)
		}
	}
}
