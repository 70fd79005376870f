package backup

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// The objects of a repository. Their names say all that is needed to plan a restore. Numbers are decimal and have a fixed width, so that
// names sort by them; times are Unix milliseconds.
//
//	repository[.N]                             settings
//	base/ID-OFFSET-TIME-WRITER/N[-last]        part N of the RDB file of a position
//	log/ID/FROM-TO-TIME[-PARENT][-FLUSH]       the stream between two offsets
//	flaws/ID/FROM-TO-TIME                      says that a part of the stream, or a base, cannot be restored
//	probes/TIME-RANDOM                         shows that the store takes objects
//	points/FIRST-LAST-GENERATION-WRITER        the recovery points from one time to another
//	shared/HOUR-DIGEST                         shared users, settings and libraries, for the points of an hour
//
// Each is "KVB1", a zstd frame, and the SHA-256 of its name, a newline and these bytes.

const (
	settingsName = "repository"
	baseDir      = "base/"
	logDir       = "log/"
	pointsDir    = "points/"
	sharedDir    = "shared/"
	flawsDir     = "flaws/"
	probesDir    = "probes/"
	magic        = "KVB1"
	idLength     = 40
)

// position is a state of a shard's data.
type position struct {
	ID     string `json:"id"` // replication ID
	Offset int64  `json:"offset"`
}

func (p position) String() string { return p.ID + " at offset " + strconv.FormatInt(p.Offset, 10) }

// isID reports whether a text is a replication ID, and so can be part of a name.
func isID(text string) bool {
	return len(text) == idLength && strings.Trim(text, "0123456789abcdef") == ""
}

// span is the bytes of a stream that lead from one offset to another.
type span struct{ from, to int64 }

func (s span) has(offset int64) bool { return s.from <= offset && offset <= s.to }

func (s span) touches(o span) bool { return s.from <= o.to && o.from <= s.to }

// extend returns the span from the start of s, unless that is the zero value, to the end of a later one.
func (s span) extend(later span) span {
	if s == (span{}) {
		return later
	}
	return span{s.from, later.to}
}

// segment is a piece of a replication stream. It may be empty.
type segment struct {
	id string
	span
	time   int64  // when it was cut
	parent string // "", or an ID whose stream is the same as that of id up to from
	flush  string // "flushall" or "flushdb" if the segment is that command, or its transaction; or manyFlushes
}

// manyFlushes marks a segment that begins with a flush, and may have more.
const manyFlushes = "flushes"

func (s segment) name() string {
	name := fmt.Sprintf("%s%s/%019d-%019d-%013d", logDir, s.id, s.from, s.to, s.time)
	for _, word := range []string{s.parent, s.flush} {
		if word != "" {
			name += "-" + word
		}
	}
	return name
}

func parseSegment(name string) (s segment, ok bool) {
	id, rest, _ := strings.Cut(strings.TrimPrefix(name, logDir), "/")
	words := strings.Split(rest, "-")
	if !isID(id) || !parseNumbers(words, &s.from, &s.to, &s.time) {
		return s, false
	}
	s.id = id
	for _, word := range words[3:] {
		if isID(word) {
			s.parent = word
		} else if word == "flushall" || word == "flushdb" || word == manyFlushes {
			s.flush = word
		}
	}
	return s, s.from <= s.to && s.name() == name
}

// flaw is a span of a stream that cannot be replayed. With an empty span it stands for the base of that offset and time.
type flaw struct {
	id string
	span
	time int64
}

func (f flaw) name() string {
	return fmt.Sprintf("%s%s/%019d-%019d-%013d", flawsDir, f.id, f.from, f.to, f.time)
}

func parseFlaw(name string) (f flaw, ok bool) {
	rest, isFlaw := strings.CutPrefix(name, flawsDir)
	s, ok := parseSegment(logDir + rest)
	return flaw{s.id, s.span, s.time}, ok && isFlaw
}

func (b baseID) flaw() flaw { return flaw{b.ID, span{b.Offset, b.Offset}, b.time} }

// baseID names one upload of an RDB file.
type baseID struct {
	position
	time   int64
	writer string // tells the processes apart
}

// part is a piece of an RDB file.
type part struct {
	baseID
	number int64 // from 0
	last   bool
}

func (b baseID) dir() string {
	return fmt.Sprintf("%s%s-%019d-%013d-%s/", baseDir, b.ID, b.Offset, b.time, b.writer)
}

func (p part) name() string {
	if p.last {
		return fmt.Sprintf("%s%08d-last", p.dir(), p.number)
	}
	return fmt.Sprintf("%s%08d", p.dir(), p.number)
}

func parsePart(name string) (p part, ok bool) {
	dir, file, _ := strings.Cut(strings.TrimPrefix(name, baseDir), "/")
	words := strings.Split(dir, "-")
	file, p.last = strings.CutSuffix(file, "-last")
	if len(words) != 4 || !isID(words[0]) || !parseNumbers([]string{words[1], words[2], file}, &p.Offset, &p.time, &p.number) {
		return p, false
	}
	p.ID, p.writer = words[0], words[3]
	return p, p.name() == name
}

// batchID names some recovery points of which none is more than gapMs after the one before.
type batchID struct {
	first, last int64
	generation  string // see settings
	writer      string
}

func (b batchID) name() string {
	return fmt.Sprintf("%s%013d-%013d-%s-%s", pointsDir, b.first, b.last, b.generation, b.writer)
}

func parseBatch(name string) (b batchID, ok bool) {
	words := strings.Split(strings.TrimPrefix(name, pointsDir), "-")
	if len(words) != 4 || !parseNumbers(words, &b.first, &b.last) {
		return b, false
	}
	b.generation, b.writer = words[2], words[3]
	return b, b.name() == name
}

// parseNumbers reads the first words.
func parseNumbers(words []string, into ...*int64) bool {
	if len(words) < len(into) {
		return false
	}
	for i, n := range into {
		var err error
		*n, err = strconv.ParseInt(words[i], 10, 64)
		if err != nil {
			return false
		}
	}
	return true
}

// The options are constants, so the constructors cannot fail.
var (
	encoder = sync.OnceValue(func() *zstd.Encoder {
		e, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(2), zstd.WithZeroFrames(true))
		return e
	})
	decoder = sync.OnceValue(func() *zstd.Decoder {
		d, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(4))
		return d
	})
)

// seal returns the object with a name and a content.
func seal(name string, content []byte) []byte {
	object := encoder().EncodeAll(content, []byte(magic))
	return append(object, sumOf(name, object)...)
}

func sumOf(name string, sealed []byte) []byte {
	h := sha256.New()
	h.Write([]byte(name + "\n"))
	h.Write(sealed)
	return h.Sum(nil)
}

var errDamaged = errors.New("it is damaged: wrong checksum")

// unseal returns the content of an object.
func unseal(name string, object []byte) ([]byte, error) {
	end := len(object) - sha256.Size
	if end < len(magic) || !bytes.Equal(object[end:], sumOf(name, object[:end])) {
		return nil, errDamaged
	}
	if string(object[:len(magic)]) != magic {
		return nil, errNewer
	}
	return decoder().DecodeAll(object[len(magic):end], nil)
}
