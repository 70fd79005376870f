package backup

import (
	"bufio"
	"io"
	"testing"
)

func TestAStepThatHasMeasuredNothingShowsNoCount(t *testing.T) {
	t.Parallel()
	in, out := io.Pipe()
	defer (&display{out: out}).begin("Replaying", 0, "bytes").End()
	defer in.Close()
	if line, err := bufio.NewReader(in).ReadString('\n'); line != "Replaying\n" {
		t.Fatalf("%q, %v", line, err)
	}
}
