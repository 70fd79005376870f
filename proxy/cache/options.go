package cache

import (
	"slices"
	"strings"
	"time"
)

// Options say which replies the proxy keeps.
type Options struct {
	Prefixes []string      // beginnings of the keys; "" stands for all keys
	TTL      time.Duration // longest time for which a reply is kept
	Bytes    int64         // memory for all event loops together
}

// Covers reports whether replies for a key may be cached.
func (o *Options) Covers(key []byte) bool {
	return slices.ContainsFunc(o.Prefixes, func(prefix string) bool {
		return len(key) >= len(prefix) && string(key[:len(prefix)]) == prefix
	})
}

// shortestPrefixes returns the prefixes that do not begin with another one. Servers refuse to track prefixes that overlap.
func (o *Options) shortestPrefixes() (shortest []string) {
	for _, prefix := range slices.Sorted(slices.Values(o.Prefixes)) {
		if len(shortest) == 0 || !strings.HasPrefix(prefix, shortest[len(shortest)-1]) {
			shortest = append(shortest, prefix)
		}
	}
	return shortest
}
