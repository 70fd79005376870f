package proxy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvorum/proxy/place"
)

// Changes returns, for each pool that Reload would change, a sentence about what happens to its servers and keys. before and after are
// the pools of two files.
func Changes(before, after []PoolOptions) (lines []string, err error) {
	for i := range after {
		o := after[i]
		at := slices.IndexFunc(before, func(old PoolOptions) bool { return old.Name == o.Name })
		if at < 0 {
			lines = append(lines, "pool "+o.Name+" is new")
			continue
		}
		var setups [2]*setup
		for n, options := range []PoolOptions{before[at], o} {
			options.Clients.Users = nil
			if setups[n], err = prepare(&options, nil); err != nil {
				return nil, err
			}
		}
		if text := describeChange(setups[0], setups[1]); text != "" {
			lines = append(lines, "pool "+o.Name+": "+text)
		}
	}
	for _, old := range before {
		if !slices.ContainsFunc(after, func(o PoolOptions) bool { return old.Name == o.Name }) {
			lines = append(lines, "pool "+old.Name+" is removed, and its clients are disconnected")
		}
	}
	return lines, nil
}

// describeChange says what other options mean for the servers and keys of a pool; "" if both stay.
func describeChange(before, after *setup) string {
	was, is := before.options, after.options
	if before.places == nil || after.places == nil {
		if was.Kind == is.Kind {
			return ""
		}
		return "it becomes a pool of the kind " + is.Kind.String() + "; keys are not copied to their new servers"
	}
	var changes []string
	for _, s := range is.Place.Servers {
		switch at := slices.IndexFunc(was.Place.Servers, func(old place.Server) bool { return old.Name == s.Name }); {
		case at < 0:
			changes = append(changes, "server "+s.Name+" is new")
		case addressOf(was.Place.Servers[at]) != addressOf(s):
			changes = append(changes, "server "+s.Name+" is at "+addressOf(s))
		}
	}
	for _, old := range was.Place.Servers {
		if !slices.ContainsFunc(is.Place.Servers, func(s place.Server) bool { return old.Name == s.Name }) {
			changes = append(changes, "server "+old.Name+" is gone")
		}
	}
	if was.Place.Distribution == "random" || is.Place.Distribution == "random" {
		return strings.Join(changes, ", ")
	}
	const samples = 10_000
	moved := 0
	for i := range samples {
		key := []byte(strconv.FormatUint(uint64(i)*0x9e3779b97f4a7c15, 36)) // keys that differ in all their bytes
		if was.Place.Servers[before.places.Find(key)].Name != is.Place.Servers[after.places.Find(key)].Name {
			moved++
		}
	}
	if moved > 0 {
		changes = append(changes, fmt.Sprintf("about %.0f %% of the keys hash to another server", max(100*float64(moved)/samples, 1)))
	}
	if was.Place.Tag != is.Place.Tag {
		changes = append(changes, "keys with a hash tag hash to another server")
	}
	return strings.Join(changes, ", ")
}
