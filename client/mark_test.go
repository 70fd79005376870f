package client

import (
	"bufio"
	"io"
	"strings"
	"testing"
)

func TestMarkIsFoundAtEveryOffset(t *testing.T) {
	const mark = "0b726884eff90dbd9dc9c20fbfa957a25aab4540"
	text := strings.Repeat("-", 100) + strings.Repeat(mark[:39]+"-"+mark[1:]+"-", 4)
	for size := range len(text) {
		for _, after := range []string{"", "*1\r\n" + mark} {
			payload := text[:size] + "\xff"
			in := bufio.NewReaderSize(strings.NewReader(payload+mark+after), 200)
			got, err := io.ReadAll(UntilMark(in, []byte(mark)))
			rest, _ := io.ReadAll(in)
			if err != nil || string(got) != payload || string(rest) != after {
				t.Fatalf("%q was split into %q and %q: %v", payload, got, rest, err)
			}
		}
	}
}
