package process

import (
	"slices"
	"testing"
)

// Unmapping a page that differs from its file would undo the difference.
func TestOnlyUnchangedPagesOfFilesAreUnmapped(t *testing.T) {
	section := func(header, anonymousKB, swapKB string) string {
		return header + "\nRss: 8 kB\nAnonymous: " + anonymousKB + " kB\nSwap: " + swapKB + " kB\nVmFlags: rd ex mr mw me\n"
	}
	smaps := section("1000-2000 r-xp 0 fe:00 7 /usr/bin/kvorum (deleted)", "0", "0") +
		section("2000-3000 r--p 1000 fe:00 7 /usr/bin/kvorum", "0", "0") +
		section("3000-4000 r--p 2000 fe:00 7 /usr/bin/kvorum", "4", "0") +
		section("4000-5000 r--p 3000 fe:00 7 /usr/bin/kvorum", "0", "4") +
		section("5000-6000 rw-p 4000 fe:00 7 /usr/bin/kvorum", "0", "0") +
		section("6000-7000 r-xp 0 00:00 0 [vdso]", "0", "0")
	if have, want := unchangedMappings(smaps), []mapping{{0x1000, 0x2000}, {0x2000, 0x3000}}; !slices.Equal(have, want) {
		t.Errorf("have %x, want %x", have, want)
	}
}
