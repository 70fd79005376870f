package proxy

import (
	"cmp"
	"slices"

	"kvorum/proxy/order"
	"kvorum/resp"
)

// bigKey is a key with the largest request or reply that an event loop has seen for it.
type bigKey struct {
	key     string // at most shownBytesMax bytes of the key
	command string
	size    int
}

// bigMax is how many keys an event loop remembers.
const bigMax = 32

// noteBig remembers a key whose request or reply had size bytes, at least order.LargeMin, if it is among the largest.
func (b *loopPool) noteBig(key []byte, command uint16, size int) {
	seen := bigKey{string(key[:min(len(key), shownBytesMax)]), b.loop.names[command], size}
	b.big = largestKeys(append(b.big, seen), bigMax)
}

// largestKeys returns up to count keys, each once, the largest first.
func largestKeys(all []bigKey, count int) (largest []bigKey) {
	slices.SortStableFunc(all, func(a, b bigKey) int { return cmp.Compare(b.size, a.size) })
	for _, k := range all {
		if len(largest) < count && !slices.ContainsFunc(largest, func(other bigKey) bool { return other.key == k.key }) {
			largest = append(largest, k)
		}
	}
	return largest
}

// LargeReply implements backend.Owner: it notes the key of a command that names only one.
func (b *loopPool) LargeReply(command uint16, request []byte, size int) {
	rules := b.loop.proxy.rules
	if int(command) >= len(rules) || !rules[command].keyed || !rules[command].oneKey {
		return
	}
	if args := shownRequest(request); rules[command].first < len(args) {
		b.noteBig([]byte(args[rules[command].first]), command, size)
	}
}

// noteRequest counts a request of size bytes for its first key.
func (s *session) noteRequest(r *rule, key []byte, size int) {
	s.sample(key)
	if size >= order.LargeMin {
		s.loopPool.noteBig(key, r.id, size)
	}
}

func (j *job) writeBigKeys(w *resp.Writer, count int) {
	var all []bigKey
	if !j.onAllLoops(func(b *loopPool) { all = append(all, b.big...) }) {
		return
	}
	all = largestKeys(all, count)
	w.Array(len(all))
	for _, k := range all {
		w.Map(3)
		textField(w, "key", k.key)
		numberField(w, "bytes", int64(k.size))
		textField(w, "command", k.command)
	}
}
