package drive

import (
	"math"
	"strings"
	"testing"

	"kvorum/base/slot"
)

// The replies in a stream are counted correctly wherever the kernel cuts it.
func TestReplyCounterAtEveryCut(t *testing.T) {
	stream := "+OK\r\n$3\r\na\r\n\r\n$-1\r\n:5\r\n*3\r\n$1\r\nx\r\n*2\r\n:1\r\n:2\r\n$-1\r\n*0\r\n*-1\r\n-ERR no\r\n" +
		"%2\r\n+a\r\n:1\r\n+b\r\n*1\r\n_\r\n$0\r\n\r\n>2\r\n+x\r\n+y\r\n,1.5\r\n#t\r\n"
	const want = 12 // the message does not count
	for cut := 0; cut <= len(stream); cut++ {
		for second := cut; second <= len(stream); second += 7 {
			var c ReplyCounter
			n := 0
			for _, part := range []string{stream[:cut], stream[cut:second], stream[second:]} {
				k, err := c.Feed([]byte(part))
				if err != nil {
					t.Fatalf("cuts %d, %d: %v", cut, second, err)
				}
				n += k
			}
			if n != want || c.Errors != 1 || c.FirstError != "ERR no" {
				t.Fatalf("cuts %d, %d: %d replies, %d errors (%s), want %d, 1", cut, second, n, c.Errors, c.FirstError, want)
			}
		}
	}
}

func TestReplyCounterRefusesNonsense(t *testing.T) {
	for _, s := range []string{"hello\r\n", "$x\r\n", "+OK\n", "\r\n"} {
		var c ReplyCounter
		if _, err := c.Feed([]byte(s)); err == nil {
			t.Errorf("%q: no error", s)
		}
	}
}

func TestTemplatesFillTheirPlaces(t *testing.T) {
	keys := Keys{Count: 10, Seed: 1}.prepare(0, nil)
	template := NewTemplate([]string{"SET", "a" + Tag + Random, Random})
	wire := append([]byte(nil), template.wire...)
	template.fill(wire, &keys, "{xyz}")
	if text := string(wire); !strings.Contains(text, "\r\na{xyz}00000000000") || strings.Contains(text, Random) || len(wire) != len(template.wire) {
		t.Errorf("%q", text)
	}
	if fixed := NewTemplate([]string{"GET", Random}).Fixed(); len(fixed.randoms) != 0 {
		t.Error("a fixed template has random numbers")
	}
}

func TestExtendedTemplatesRepeatNumbersAndHaveTimes(t *testing.T) {
	words := []string{"ZADD", Random, "a" + Random, "b" + Same, Time}
	if text := string(NewTemplate(words).wire); !strings.Contains(text, Same) || !strings.Contains(text, Time) {
		t.Errorf("%q", text)
	}
	keys := Keys{First: 7, Count: 3, InOrder: true, TimeFirst: 1700000000000}.prepare(0, new(Counters))
	template := NewTemplate(words).Extended()
	for _, want := range []string{
		"\r\n000000000007\r\n$13\r\na000000000008\r\n$13\r\nb000000000008\r\n$13\r\n1700000000000\r\n",
		"\r\n000000000009\r\n$13\r\na000000000007\r\n$13\r\nb000000000007\r\n$13\r\n1700000000000\r\n",
	} {
		template.fill(template.wire, &keys, "")
		if !strings.HasSuffix(string(template.wire), want) {
			t.Errorf("%q, want %q at the end", template.wire, want)
		}
	}
}

// With the usual skew a tenth of the keys gets more than half of the requests; without one it gets its
// share. No number is out of range.
func TestSkewMakesKeysPopular(t *testing.T) {
	const count, draws = 1000, 100000
	for skew, limit := range map[float64]int{0: 11000, 0.99: draws} {
		keys, low := Keys{Count: count, Skew: skew, Seed: 7}.prepare(0, nil), 0
		for range draws {
			n := keys.next(0)
			if n >= count {
				t.Fatalf("skew %v: %d", skew, n)
			}
			if n < count/10 {
				low++
			}
		}
		if low > limit || skew > 0 && low < draws/2 {
			t.Errorf("skew %v: %d of %d requests for the first tenth", skew, low, draws)
		}
	}
}

func TestTagsLeadToTheirSlots(t *testing.T) {
	for i, tag := range newTags() {
		if len(tag) != len(Tag) || slot.Of([]byte("key:"+tag+":1")) != i {
			t.Fatalf("tag %q of slot %d", tag, i)
		}
	}
}

func TestMedian(t *testing.T) {
	if m := Median([]float64{4, 1, math.Inf(1)}); m != 4 {
		t.Errorf("median of three = %v", m)
	}
	if m := Median([]float64{4, 1}); m != 2.5 {
		t.Errorf("median of two = %v", m)
	}
	if !math.IsNaN(Median(nil)) {
		t.Error("median of none is a number")
	}
}
