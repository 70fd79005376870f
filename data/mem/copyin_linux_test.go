package mem

import (
	"bytes"
	"testing"
)

// What could break: a large value is in memory twice while it is stored, or pages are given
// back that hold the end of another argument.
func TestCopyInGivesSingleUseInputBack(t *testing.T) {
	const size, border = SingleUseMin + 123, 100
	want := bytes.Repeat([]byte("0123456"), size/7+1)[:size]
	for _, single := range []bool{true, false} {
		input := make([]byte, border+size+border)
		src := input[border : border+size]
		copy(src, want)
		for i := range border {
			input[i], input[border+size+i] = 'x', 'x'
		}
		if single {
			SingleUse(input)
		}
		dst := make([]byte, size)
		CopyIn(dst, src)
		if single {
			EndSingleUse(input)
		}
		if !bytes.Equal(dst, want) {
			t.Errorf("single use %v: the copy differs", single)
		}
		kept := 0
		for i, c := range src {
			if c == want[i] {
				kept++
			}
		}
		if limit := size / 10; single && kept > limit || !single && kept != size {
			t.Errorf("single use %v: %d bytes of %d are still there", single, kept, size)
		}
		if !bytes.Equal(src[:4<<10], want[:4<<10]) || bytes.Count(input, []byte("x")) != 2*border {
			t.Errorf("single use %v: the beginning of the argument or what is beside it has changed", single)
		}
	}
	if len(singleUse.inputs) > 0 {
		t.Errorf("%d inputs are still registered", len(singleUse.inputs))
	}
}

func TestClearClearsAllAndNoMore(t *testing.T) {
	b := bytes.Repeat([]byte("x"), 3<<20)
	Clear(b[1001 : len(b)-77])
	if n := bytes.Count(b, []byte("x")); n != 1001+77 || b[1000] != 'x' || b[len(b)-77] != 'x' {
		t.Errorf("%d bytes are left, want %d", n, 1001+77)
	}
}
