package nodeinfo

import "fmt"

// SlowDNS describes the host names whose lookups are slow or fail in a process: the field dns_slow. It is zero if there are none.
type SlowDNS struct {
	Names    int
	Failing  int    // names whose last lookup had no answer
	Slowest  string // one of the names
	LookupMs int64  // of that name
}

// Add counts a name.
func (s *SlowDNS) Add(name string, lookupMs int64, failing bool) {
	s.Names++
	if failing {
		s.Failing++
	}
	if lookupMs >= s.LookupMs {
		s.Slowest, s.LookupMs = name, lookupMs
	}
}

// String returns the value of the field.
func (s SlowDNS) String() string {
	return fmt.Sprintf("names=%d,failing=%d,lookup_ms=%d,slowest=%s", s.Names, s.Failing, s.LookupMs, s.Slowest)
}

func parseSlowDNS(value string) SlowDNS {
	pairs := Pairs(value)
	return SlowDNS{
		Names: int(number(pairs["names"])), Failing: int(number(pairs["failing"])),
		Slowest: pairs["slowest"], LookupMs: number(pairs["lookup_ms"]),
	}
}
