package backup

import (
	"fmt"
	"strings"
	"testing"
)

// nodeLine describes a master as "a 2 0-9 [5->-b]": its ID, its epoch and its slots.
func nodeLine(text, flags string) string {
	words := strings.Fields(text)
	return fmt.Sprintf("%s %s:1@2 %s - 0 0 %s connected %s\n", words[0], words[0], flags, words[1], strings.Join(words[2:], " "))
}

func TestAssemble(t *testing.T) {
	type view struct {
		pass   int
		self   string
		others []string
	}
	for name, test := range map[string]struct {
		views []view
		want  string // NODE@PASS with slots and imports, or the nodes to read again
	}{
		"nothing moves, and slots are not assigned": {[]view{{0, "a 1 0-4", []string{"b 2 5-9"}}, {0, "b 2 5-9", nil}}, "a@0 [[0 4]] [] b@0 [[5 9]] []"},
		"both have the slot that has just moved":    {[]view{{0, "a 1 0-5", nil}, {0, "b 2 5-9", nil}}, "a@0 [[0 4]] [] b@0 [[5 9]] []"},
		"neither has it":                            {[]view{{0, "a 1 0-4", []string{"b 3 5-9"}}, {0, "b 2 6-9", nil}}, "again b"},
		"a master was replaced, and does not know":  {[]view{{0, "a 1 0-4", nil}, {0, "b 2 5-9", []string{"c 3 0-4"}}}, "again c"},
		"the target was not read after the source":  {[]view{{0, "a 1 0-4 [4->-b]", []string{"b 2 5-9"}}, {0, "b 2 5-9", nil}}, "again b"},
		"it was": {[]view{{0, "a 1 0-4 [4->-b]", []string{"b 2 5-9"}}, {0, "b 2 5-9", nil}, {1, "b 2 5-9", nil}}, "a@0 [[0 4]] [] b@1 [[5 9]] [[4 4]]"},
		"the target owns the slot by then": {[]view{{0, "a 1 0-4 [4->-b]", []string{"b 2 5-9"}}, {0, "b 2 5-9", nil}, {1, "b 3 4-9", nil}},
			"a@0 [[0 3]] [] b@1 [[4 9]] []"},
	} {
		var readings []*reading
		for _, v := range test.views {
			text := nodeLine(v.self, "myself,master")
			for _, other := range v.others {
				text += nodeLine(other, "master")
			}
			r := &reading{pass: v.pass, address: fmt.Sprint(v.self[:1], "@", v.pass)}
			if err := r.readSlots(text, text); err != nil {
				t.Fatal(err)
			}
			readings = append(readings, r)
		}
		shards, again, _ := assemble(readings)
		var have []string
		for _, s := range shards {
			have = append(have, fmt.Sprint(s.Master, " ", s.Slots, " ", s.Imports))
		}
		for _, n := range again {
			have = append(have, "again "+n.ID)
		}
		if strings.Join(have, " ") != test.want {
			t.Errorf("%s: %v, want %s", name, have, test.want)
		}
	}
}
