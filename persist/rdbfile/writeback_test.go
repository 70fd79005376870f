//kvorum:also race

package rdbfile

import (
	"errors"
	"fmt"
	"slices"
	"testing"
)

// tracked is a file that records only which parts were sent to the disk.
type tracked struct {
	Target
	calls     []string
	forgotten []string
	fail      bool
}

var errBack = errors.New("no way")

func (f *tracked) WriteBack(offset, size int64, wait bool) error {
	f.calls = append(f.calls, fmt.Sprintf("%d+%d %v", offset>>20, size>>20, wait))
	if f.fail {
		return errBack
	}
	return nil
}

func (f *tracked) Forget(offset, size int64) {
	f.forgotten = append(f.forgotten, fmt.Sprintf("%d-%d", offset>>20, (offset+size)>>20))
}

// Each byte is sent to the disk once, in order, and waited for once: as soon as so many bytes
// follow it that the disk should have written it.
func TestBackWriterWaitsForWhatIsFarBehind(t *testing.T) {
	var b BackWriter
	f := &tracked{}
	for range 72 {
		if err := b.Wrote(f, 1<<20); err != nil {
			t.Fatal(err)
		}
	}
	var want []string
	for at := 0; at < 72; at += 4 {
		want = append(want, fmt.Sprintf("%d+4 false", at))
		if at >= 64 {
			want = append(want, fmt.Sprintf("%d+4 true", at-64))
		}
	}
	if !slices.Equal(f.calls, want) {
		t.Errorf("calls\n%q\nwant\n%q", f.calls, want)
	}
	b.end(f)
	if !slices.Equal(f.forgotten, []string{"0-4", "0-8", "0-72"}) {
		t.Errorf("forgotten %q", f.forgotten)
	}
	f.fail = true
	if err := b.Wrote(f, writeBackStep); !errors.Is(err, errBack) {
		t.Errorf("error %v", err)
	}
}
