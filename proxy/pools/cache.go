package pools

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"kvorum/base/num"
)

// Bounds and defaults of the cache of replies.
const (
	cacheTTLDefaultMs = 1000
	cacheBytesDefault = 64 << 20
	cacheBytesMin     = 1 << 20
	cacheBytesMax     = 1 << 40
)

// noPattern is the problem of a prefix that ends with a star.
const noPattern = "%q must be a key prefix, not a pattern: leave the star out"

// addCachePrefix reads the beginning of keys whose replies are cached. A star alone stands for all keys.
func (p *Pool) addCachePrefix(v string) string {
	switch {
	case v == "*":
		v = ""
	case strings.HasSuffix(v, "*"):
		return fmt.Sprintf(noPattern, v)
	case strings.ContainsAny(v, " \t"):
		return fmt.Sprintf(`%q must be one prefix without spaces: write several as ["product:", "price:"]`, v)
	}
	if slices.Contains(p.CachePrefixes, v) {
		return fmt.Sprintf("%q is there twice", cmp.Or(v, "*"))
	}
	p.CachePrefixes = append(p.CachePrefixes, v)
	return ""
}

func (p *Pool) setCacheTTL(v string) string {
	n, ok := digits(v)
	if !ok || n == 0 {
		return fmt.Sprintf("%q must be a number of milliseconds from 1 to %d", v, math.MaxInt32)
	}
	p.CacheTTLMs = n
	return ""
}

func (p *Pool) setCacheMemory(v string) string {
	n, ok := num.ParseMemory([]byte(v))
	if !ok || n < cacheBytesMin || n > cacheBytesMax {
		return fmt.Sprintf("%q must be an amount of memory from 1mb to 1024gb, like 64mb", v)
	}
	p.CacheBytes = int64(n)
	return ""
}
