package backup

import (
	"strings"
	"testing"
)

func TestSearchIndexesOfABaseAreNoticed(t *testing.T) {
	const oneIndex = "\xf7\x81\x7e\xdf\xe2\x9d\xd7\xb1\xd0\x01" + "\x02\x01" + "\x02\x01\x05\x03idx\x00" // of the module type ft_index0
	for items, want := range map[string]bool{"": false, oneIndex: true} {
		if indexes, err := checkRDB(strings.NewReader("REDIS0011" + items + "\xff" + strings.Repeat("\x00", 8))); indexes != want || err != nil {
			t.Errorf("%q: %t, %v", items, indexes, err)
		}
	}
}
