package listpack

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"
)

// withBacks returns a listpack of the integer 7, and a string of n bytes and another 7 for each of backs, the ends of these strings.
func withBacks(n int, backs ...string) []byte {
	lp := append(make([]byte, 0, 16+len(backs)*(n+16)), 0, 0, 0, 0, byte(1+2*len(backs)), 0, 7, 1)
	for _, back := range backs {
		lp = binary.LittleEndian.AppendUint32(append(lp, 0xf0), uint32(n))
		lp = append(append(lp[:len(lp)+n], back...), 7, 1)
	}
	lp = append(lp, 0xff)
	binary.LittleEndian.PutUint32(lp, uint32(len(lp)))
	return lp
}

func TestBothFormsAreReadAtEachBorder(t *testing.T) {
	for _, c := range []struct {
		n            int
		older, newer string
	}{
		{16378, "\x00\xff\xff", "\x7f\xff"},
		{2097146, "\x00\xff\xff\xff", "\x7f\xff\xff"},
		{268435450, "\x00\xff\xff\xff\xff", "\x7f\xff\xff\xff"},
	} {
		inputs := [][]string{{c.newer}, {c.older}, {c.newer, c.older, c.newer, c.newer}}
		if c.n > 1<<24 {
			if testing.Short() {
				continue
			}
			inputs = inputs[:1]
		}
		for _, backs := range inputs {
			want := withBacks(c.n, slices.Repeat([]string{c.older}, len(backs))...)
			lp, found := Widen(make([]byte, 1, 1+len(want)), withBacks(c.n, backs...))
			if _, ok := Validate(lp, false); !ok || !found || !bytes.Equal(lp, want) || !Ambiguous(lp) {
				t.Errorf("%d bytes and %q: valid %v, found %v, %d bytes of %d", c.n, backs, ok, found, len(lp), len(want))
			}
		}
	}
}

func TestNeighborsOfABorderAreNotAmbiguous(t *testing.T) {
	for n, back := range map[int]string{16377: "\x7f\xfe", 16379: "\x01\x80\x80", 2097145: "\x7f\xff\xfe", 2097147: "\x01\x80\x80\x80"} {
		b := withBacks(n, back, back)
		lp, found := Widen(nil, b)
		if _, ok := Validate(lp, false); !ok || found || &lp[0] != &b[0] || Ambiguous(lp) {
			t.Errorf("%d bytes: valid %v, found %v", n, ok, found)
		}
	}
}

func TestWidenKeepsDamageInvalid(t *testing.T) {
	for _, back := range []string{"", "\x7f", "\x7f\xfe", "\x00\xff", "\x7f\xff\xff", "\x00\xff\xfe"} {
		lp, _ := Widen(nil, withBacks(16378, back))
		if _, ok := Validate(lp, false); ok {
			t.Errorf("the length %q is accepted", back)
		}
	}
	whole := withBacks(16378, "\x7f\xff", "\x7f\xff")
	for cut := 4; cut < 16; cut++ { // the listpack ends inside its last string, or the length behind it
		b := append(slices.Clone(whole[:len(whole)-cut]), 0xff)
		binary.LittleEndian.PutUint32(b, uint32(len(b)))
		lp, _ := Widen(nil, b)
		if _, ok := Entries(lp); ok {
			t.Errorf("accepted without its last %d bytes", cut)
		}
	}
	for first := range 256 { // must not panic
		whole[8], whole[12] = byte(first), byte(first)
		Widen(nil, whole)
	}
}
