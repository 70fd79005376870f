package cluster

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"kvorum/test/deploy"
	"kvorum/test/peer"
)

// The keys a and {a}b have the slot 15495.

// slotStatsRequests are answered by Valkey and by kvorum in the same way, except for times.
const slotStatsRequests = `SET a 1
CLUSTER SLOT-STATS x y
CLUSTER SLOT-STATS SLOTSRANGE 1
CLUSTER SLOT-STATS SLOTSRANGE 2 1
CLUSTER SLOT-STATS SLOTSRANGE x 1
CLUSTER SLOT-STATS SLOTSRANGE 1 16384
CLUSTER SLOT-STATS SLOTSRANGE 2 16383
CLUSTER SLOT-STATS ORDERBY cpu-usec
CLUSTER SLOT-STATS ORDERBY key-count
CLUSTER SLOT-STATS ORDERBY key-count ASC LIMIT 2
CLUSTER SLOT-STATS ORDERBY key-count ASC DESC
CLUSTER SLOT-STATS ORDERBY key-count LIMIT
CLUSTER SLOT-STATS ORDERBY key-count LIMIT 0
CONFIG SET cluster-slot-stats-enabled yes
MSET a 22 {a}b 333
GET a
CLUSTER SLOT-STATS ORDERBY network-bytes-out LIMIT 2`

// startWithSlots starts a node that serves the slots 0 to 3 and 15495.
func startWithSlots(t *testing.T, ours bool, args ...string) *Node {
	n := StartNode(t, ours, append([]string{"--cluster-require-full-coverage", "no"}, args...)...)
	n.Must("CLUSTER", "ADDSLOTSRANGE", "0", "3", "15495", "15495")
	deploy.AwaitSettled(t, n)
	return n
}

var slotTimes = regexp.MustCompile(`(cpu-usec\D+)\d+`)

// askAll sends requests, one on each line, over one connection, and returns the replies without the times of slots.
func askAll(t *testing.T, n *Node, requests string) (replies []string) {
	c, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for line := range strings.Lines(requests) {
		v, err := c.Do(strings.Fields(line)...)
		if err != nil {
			t.Fatal(err)
		}
		replies = append(replies, slotTimes.ReplaceAllString(strings.Join(strings.Fields(v.Text()), " "), "${1}N"))
	}
	return replies
}

func TestSlotStatsAreThoseOfValkey(t *testing.T) {
	peer.UseValkey(t)
	have, want := askAll(t, startWithSlots(t, true), slotStatsRequests), askAll(t, startWithSlots(t, false), slotStatsRequests)
	for i, request := range strings.Split(slotStatsRequests, "\n") {
		if have[i] != want[i] {
			t.Errorf("%s: have %s, want %s", request, have[i], want[i])
		}
	}
}

// slotStats returns the keys, the bytes in and the bytes out of the slot with the most bytes out, behind its number.
func slotStats(n *Node) string {
	row := n.Must("CLUSTER", "SLOT-STATS", "ORDERBY", "network-bytes-out", "LIMIT", "1").Elems[0]
	text := strconv.FormatInt(row.Elems[0].Int, 10)
	for _, i := range []int{1, 5, 7} {
		text += " " + strconv.FormatInt(row.Elems[1].Elems[i].Int, 10)
	}
	return text
}

func TestSlotStatsCountUntilTheSlotLeaves(t *testing.T) {
	t.Parallel()
	n := startWithSlots(t, true, "--cluster-slot-stats-enabled", "yes")
	for _, step := range []struct{ requests, want string }{
		{"SET a 1\nPING", "15495 1 27 5"},
		{"MULTI\nSET a 1\nEXEC", "15495 1 83 23"}, // MULTI has 15 bytes, EXEC 14, QUEUED 9, and the array's head 4
		{"CONFIG RESETSTAT", "0 0 0 0"},
		{"DEL a", "15495 0 20 4"},
		{"CLUSTER DELSLOTS 15495\nCLUSTER ADDSLOTS 15495", "0 0 0 0"},
	} {
		askAll(t, n, step.requests)
		if have := slotStats(n); have != step.want {
			t.Errorf("after %q: slot, keys, bytes in and out are %s, want %s", step.requests, have, step.want)
		}
	}
}

// The errors and the order of the fields are those of Redis 8.8.
func TestHotKeysOfSomeSlots(t *testing.T) {
	t.Parallel()
	n := startWithSlots(t, true)
	for slots, want := range map[string]string{
		"0": "SLOTS count must be between 1 and 16384", "2 1": "not enough slot numbers provided", "1 16384": "Invalid or out of range slot",
		"1 150": "slot 150 not handled by this node", "2 1 1": "duplicate slot number", "1 1 SLOTS 1 2": "SLOTS parameter already specified",
	} {
		if have := askAll(t, n, "HOTKEYS START METRICS 1 NET SLOTS "+slots)[0]; !strings.Contains(have, want) {
			t.Errorf("SLOTS %s: have %s, want %s", slots, have, want)
		}
	}
	askAll(t, n, "HOTKEYS START METRICS 1 NET SLOTS 3 15495 3 2\nSET a 1\nSET {06S}slot0 1")
	words := regexp.MustCompile(`[a-z0-9-]+`).FindAllString(askAll(t, n, "HOTKEYS GET")[0], -1)
	// The length of each array stands before its elements.
	want := regexp.MustCompile(`selected-slots 2 2 2 3 1 15495 all-commands-selected-slots-us \d+ .* net-bytes-all-commands-selected-slots 32 .* by-net-bytes 2 a 32$`)
	if have := strings.Join(words, " "); !want.MatchString(have) {
		t.Errorf("HOTKEYS GET has %s, want %s", have, want)
	}
}
