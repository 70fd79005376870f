package stats

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"testing"

	"kvorum/internal/nutcracker"
)

// TestReportIsNutcrackers compares a report with that of the real twemproxy, after all numbers in both
// were replaced by 1, 2, 3 and so on.
func TestReportIsNutcrackers(t *testing.T) {
	dir := t.TempDir()
	text := nutcracker.Start(t, fmt.Appendf(nil, `
second:
  listen: %s
  servers:
  - 127.0.0.1:1:1 s10
  - 127.0.0.1:1:1 <&>
first:
  listen: %s
  servers:
  - 127.0.0.1:1:1
`, filepath.Join(dir, "1"), filepath.Join(dir, "2")))()
	var head struct{ Source, Version string }
	if err := json.Unmarshal(text, &head); err != nil {
		t.Fatal(err)
	}
	last := 0
	want := regexp.MustCompile(`":\d+`).ReplaceAllStringFunc(string(text), func(string) string {
		last++
		return fmt.Sprint(`":`, last)
	})
	r := Report{head.Source, head.Version, 1, 2, 3, 4, []Pool{
		{"second", 24, 25, 26, 27, 28, 29, []Server{
			{"s10", 43, 44, 45, 46, 47, 48, 49, 50, 51, 52, 53, 54, 55},
			{"<&>", 30, 31, 32, 33, 34, 35, 36, 37, 38, 39, 40, 41, 42},
		}},
		{"first", 5, 6, 7, 8, 9, 10, []Server{{"127.0.0.1:1", 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23}}},
	}}
	if have := string(r.Append(nil)); have != want {
		t.Errorf("have %s\nwant %s", have, want)
	}
}

func TestNamesAreEscaped(t *testing.T) {
	r := Report{Source: "host", Pools: []Pool{{Name: `a"b\`}}}
	var have map[string]any
	if err := json.Unmarshal(r.Append(nil), &have); err != nil || have[`a"b\`] == nil {
		t.Errorf("%v: %s", err, r.Append(nil))
	}
}
