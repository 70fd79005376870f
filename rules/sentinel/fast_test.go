package sentinel

import (
	"fmt"
	"strings"
	"testing"
)

// Redis must be able to read the file while the option is off.
func TestFastFailoverIsWrittenOnlyWhileOn(t *testing.T) {
	m := New(strings.Repeat("a", runIDSize), Settings{}, 1)
	if err := m.Monitor(1, "m", "127.0.0.1", 6379, 2); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		value          string
		valid, written bool
	}{{"1", false, false}, {"YES", true, true}, {"maybe", false, true}, {"no", true, false}} {
		err := m.Set(1, "m", []string{"fast-failover", step.value})
		if written := strings.Contains(fmt.Sprint(m.Lines()), "fast-failover m "); (err == nil) != step.valid || written != step.written {
			t.Errorf("%+v: error %v, written %t", step, err, written)
		}
		if err := m.Configure([]string{"fast-failover", "m", step.value}); (err == nil) != step.valid {
			t.Errorf("%+v in a file: %v", step, err)
		}
	}
}
