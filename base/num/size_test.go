package num

import "testing"

func TestHumanSizes(t *testing.T) {
	for n, want := range map[int64]string{0: "0B", 1023: "1023B", 1536: "1.50K", 5 << 20: "5.00M", 3 << 30: "3.00G", 2048 << 30: "2.00T"} {
		if have := HumanBytes(n); have != want {
			t.Errorf("%d: %s, want %s", n, have, want)
		}
	}
}
