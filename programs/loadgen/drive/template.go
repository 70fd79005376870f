package drive

import (
	"bytes"
	"math"
	"math/bits"
	"sync/atomic"

	"kvorum/base/slot"
	"kvorum/resp"
)

const (
	// Random is replaced by a random number of RandomDigits digits in each request.
	Random = "__rand_int__"
	// Tag is replaced by a hash tag of the node that gets the request, in a cluster.
	Tag = "{tag}"
	// Same is replaced by the last random number of the request, in an Extended template.
	Same = "__same_int__"
	// Time is replaced by a time of Keys, in an Extended template.
	Time = "__unix_time__"
)

// Repeated are marks like Random. Each has one number in a request, however often it stands there.
var Repeated = [...]string{
	"__rand_1st__", "__rand_2nd__", "__rand_3rd__", "__rand_4th__", "__rand_5th__", "__rand_6th__", "__rand_7th__", "__rand_8th__", "__rand_9th__",
}

// Counters say how many numbers in order have been used: for Random, and then for each of Repeated.
type Counters [1 + len(Repeated)]atomic.Uint64

// repeat is a mark of Repeated in a template.
type repeat struct {
	counter int   // index in Counters
	at      []int // offsets
}

// Template is a request with places for numbers and hash tags.
type Template struct {
	wire    []byte
	randoms []int // offsets of random numbers
	repeats []repeat
	tags    []int // offsets of hash tags
	sames   []int // offsets of repeated numbers
	times   []int // offsets of times
}

// NewTemplate returns the request of the given words. Random and Tag keep their size on the wire.
func NewTemplate(words []string) *Template {
	return FromWire(resp.AppendCommandStrings(nil, words...))
}

// FromWire returns a template of an encoded request.
func FromWire(wire []byte) *Template {
	t := &Template{wire: wire}
	t.randoms, t.tags = offsets(wire, Random), offsets(wire, Tag)
	for i, mark := range Repeated {
		if at := offsets(wire, mark); at != nil {
			t.repeats = append(t.repeats, repeat{1 + i, at})
		}
	}
	return t
}

func offsets(wire []byte, mark string) []int {
	var at []int
	for from := 0; ; {
		i := bytes.Index(wire[from:], []byte(mark))
		if i < 0 {
			return at
		}
		at = append(at, from+i)
		from += i + len(mark)
	}
}

// Fixed makes the marks of random numbers plain text.
func (t *Template) Fixed() *Template {
	t.randoms, t.repeats = nil, nil
	return t
}

// Extended replaces Same and Time, too, which are plain text otherwise.
func (t *Template) Extended() *Template {
	t.sames, t.times = offsets(t.wire, Same), offsets(t.wire, Time)
	return t
}

// varies reports whether requests of the template differ from each other.
func (t *Template) varies() bool { return len(t.randoms)+len(t.repeats)+len(t.tags)+len(t.times) > 0 }

// Weighted is a template that gets a share of the requests of a Mix.
type Weighted struct {
	*Template
	Weight int // at least 1
}

// Keys chooses the random numbers of requests: Count different ones from First on.
type Keys struct {
	First   uint64
	Count   uint64  // 0 counts as 1
	InOrder bool    // the numbers are not random but ascending, and begin again after the last one
	Skew    float64 // 0: all numbers are equally likely; up to 0.999: the lower ones are more popular
	Seed    uint64
	Among   []uint64 // if not nil, the numbers to choose from, instead of First and Count

	// Times are random, from TimeFirst to TimeFirst+TimeSpan, in milliseconds since 1970.
	TimeFirst, TimeSpan uint64

	state            uint64    // xorshift64, never 0
	given            *Counters // how many numbers the run has used, if they are in order
	zeta, eta, power float64
}

// prepare makes keys for one worker. given belongs to all workers of the run. Cost: O(Count) if there is a skew.
func (k Keys) prepare(worker int, given *Counters) Keys {
	k.Count, k.given = max(k.Count, 1), given
	if k.Among != nil {
		k.Count = uint64(len(k.Among))
	}
	k.state = (k.Seed+1)*0x9e3779b97f4a7c15 ^ uint64(worker+1)*0xbf58476d1ce4e5b9
	if k.state == 0 {
		k.state = 1
	}
	if k.Skew > 0 {
		// The method of Gray et al., "Quickly generating billion-record synthetic databases" (1994).
		for i := uint64(1); i <= k.Count; i++ {
			k.zeta += 1 / math.Pow(float64(i), k.Skew)
		}
		two := 1 + math.Pow(0.5, k.Skew)
		k.eta = (1 - math.Pow(2/float64(k.Count), 1-k.Skew)) / (1 - two/k.zeta)
		k.power = 1 / (1 - k.Skew)
	}
	return k
}

func (k *Keys) random() uint64 {
	k.state ^= k.state << 13
	k.state ^= k.state >> 7
	k.state ^= k.state << 17
	return k.state
}

// next returns a number for the mark that has this index in Counters.
func (k *Keys) next(counter int) uint64 {
	if k.Among != nil {
		return k.Among[k.index(counter)]
	}
	return k.First + k.index(counter)
}

func (k *Keys) index(counter int) uint64 {
	if k.InOrder {
		return (k.given[counter].Add(1) - 1) % k.Count
	}
	if k.Skew == 0 {
		n, _ := bits.Mul64(k.random(), k.Count) // as uniform as a remainder, and without a division
		return n
	}
	u := float64(k.random()>>11) / (1 << 53)
	switch at := u * k.zeta; {
	case at < 1:
		return 0
	case at < 1+math.Pow(0.5, k.Skew):
		return min(1, k.Count-1)
	}
	return min(uint64(float64(k.Count)*math.Pow(k.eta*u-k.eta+1, k.power)), k.Count-1)
}

// fill writes new numbers and the hash tag into a request.
func (t *Template) fill(wire []byte, keys *Keys, tag string) {
	n := uint64(0)
	for _, at := range t.randoms {
		n = keys.next(0)
		putTwelveDigits((*[len(Random)]byte)(wire[at:]), n)
	}
	for _, at := range t.sames {
		putTwelveDigits((*[len(Same)]byte)(wire[at:]), n)
	}
	for _, r := range t.repeats {
		n = keys.next(r.counter)
		for _, at := range r.at {
			putTwelveDigits((*[len(Random)]byte)(wire[at:]), n)
		}
	}
	for _, at := range t.times {
		putDigits(wire[at:at+len(Time)], keys.TimeFirst+keys.random()%(keys.TimeSpan+1))
	}
	for _, at := range t.tags {
		copy(wire[at:], tag)
	}
}

// fourDigits has the text of each number below 10000, with leading zeros.
var fourDigits = func() (all [10000][4]byte) {
	for n := range all {
		all[n] = [4]byte{byte('0' + n/1000), byte('0' + n/100%10), byte('0' + n/10%10), byte('0' + n%10)}
	}
	return all
}()

// putTwelveDigits is putDigits for the size of a random number.
func putTwelveDigits(dst *[12]byte, n uint64) {
	high, low := n/1e8, uint32(n%1e8)
	*(*[4]byte)(dst[0:]), *(*[4]byte)(dst[4:]), *(*[4]byte)(dst[8:]) = fourDigits[high%1e4], fourDigits[low/1e4], fourDigits[low%1e4]
}

// putDigits writes a number with leading zeros, so that it fills dst.
func putDigits(dst []byte, n uint64) {
	for ; len(dst) >= 4; dst = dst[:len(dst)-4] {
		*(*[4]byte)(dst[len(dst)-4:]) = fourDigits[n%10000]
		n /= 10000
	}
	for i := len(dst) - 1; i >= 0; i-- {
		dst[i] = byte('0' + n%10)
		n /= 10
	}
}

// tags has a hash tag of the size of Tag for each slot.
type tags [slot.Count]string

// newTags finds a tag for each slot by trying all of three letters and digits.
func newTags() *tags {
	const signs = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	t, left := new(tags), slot.Count
	for i := 0; left > 0; i++ {
		text := string([]byte{signs[i%len(signs)], signs[i/len(signs)%len(signs)], signs[i/len(signs)/len(signs)]})
		if at := slot.Of([]byte(text)); t[at] == "" {
			t[at] = "{" + text + "}"
			left--
		}
	}
	return t
}
