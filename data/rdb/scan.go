package rdb

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"

	"kvorum/base/clock"
	"kvorum/base/slot"
	"kvorum/internal/invariants"
)

// Kind says what an Item is.
type Kind uint8

// The kinds of items in a file.
const (
	KindKey Kind = iota
	KindAux
	KindSelect   // the keys of another database follow
	KindResize   // how many keys a database has
	KindFunction // a library of functions
	KindModule   // data of a module outside of keys; skipped
	KindEnd
)

// Item is a part of a file. Its bytes are borrowed until the next call of Next.
type Item struct {
	Kind Kind
	At   int64 // offset of its first byte in the file
	DB   int   // number of the database, for keys and sizes

	// Fields of a key:
	Key   []byte
	Value []byte // encoded as in the file; nil if the value is too large to be in memory (see Large)
	Type  byte   // type of the value, for TypeName
	// Moving is set if the key's slot was on its way to the server when the file was written: the key
	// is a copy of one that another node of the cluster served.
	Moving bool
	Expiry int64   // Unix milliseconds at which the key expires; 0 for all times before 1970; -1 if it has no TTL
	Freq   int     // access counter, -1 if the file has none
	Idle   int64   // seconds since the last access, -1 if the file has none
	start  int64   // offset of the value in the file
	from   *source // where the value comes from
	module uint64  // id of the type, if it is that of a module

	Name, Text     []byte // name and text of an aux field; a function has only Text, a module only Name
	SearchIndexes  bool   // the data of a module are search indexes
	Keys, Volatile uint64 // number of keys of a database, and of those with a TTL
}

// traits are what the file says in front of a key about its TTL and its accesses; an Item has
// fields of the same names. Other opcodes may stand between a trait and its key: KeyDB writes such
// files.
type traits struct {
	expiry int64
	freq   int
	idle   int64
}

// noTraits are the traits of a key if the file says nothing in front of it.
var noTraits = traits{expiry: -1, freq: -1, idle: -1}

// Large reports whether the value is still in the file. [Builder.BuildLarge] or PassLarge must then read it from the
// scanner before the next item. A file that is compressed as a whole has no large items.
func (it *Item) Large() bool { return it.Kind == KindKey && it.Value == nil }

// TypeName returns the name that redis-check-rdb prints for the type of the value.
func (it *Item) TypeName() string { return typeName(it.Type) }

// ModuleType returns the name that a module has given to the type of the value, or "" if it is no module's.
func (it *Item) ModuleType() string {
	if it.Type != typeModule {
		return ""
	}
	return string(moduleName(it.module))
}

// TypeName returns the name that redis-check-rdb prints for the type of an item.
func TypeName(t byte) string { return typeName(t) }

// TypeNumber returns the number that the type of an item has in a file.
func TypeNumber(t byte) byte { return t &^ ofValkey }

// largeMin is the size in bytes from which a value is not held in memory as a whole.
const largeMin = 4 << 20

// Doing says what a scanner was doing when it failed, in the words of redis-check-rdb.
type Doing string

// The steps of a scanner.
const (
	DoingStart    Doing = "start"
	DoingType     Doing = "read-type"
	DoingExpire   Doing = "read-expire"
	DoingKey      Doing = "read-key"
	DoingValue    Doing = "read-object-value"
	DoingSum      Doing = "check-sum"
	DoingLen      Doing = "read-len"
	DoingAux      Doing = "read-aux"
	DoingModule   Doing = "read-module-aux"
	DoingFunction Doing = "read-functions"
)

// Scanner finds the items of a file one after the other. Of values it understands only how long
// they are.
type Scanner struct {
	in      *input
	version int // RDB version of the file
	db      int // database whose keys are being read
	item    Item
	next    traits // traits of the next key that have been read so far
	begun   bool   // the head of the file has been read
	pending bool   // the value of the last item is still to be read (Large)
	checked bool   // rdbchecksum: compare the checksum at the end of the file
	sum     Sum
	doing   Doing
	from    *source // what the file says of itself; never changed
	key     []byte  // copy of the newest key
	hasKey  bool    // the newest item is a key

	packed       *packedFile       // reads a file that is compressed as a whole; nil for others
	valkey       bool              // the file has a version of Valkey's own
	templates    map[uint64][]byte // names of fields that hashes refer to, as in payloads, by number
	joined       []byte            // the newest value that referred to a template, with its names
	moving       *slot.Set         // slots that were on their way to the server; nil: none
	leaves       bool              // long strings are large items: LeaveLongStrings
	metaReported bool              // an item has said that modules keep data with keys
}

// Sum says what was found out about the checksum of a file.
type Sum uint8

// The results for a checksum.
const (
	SumNone  Sum = iota // the version of the file has no checksum
	SumOff              // the file was written with checksums off
	SumRight            // the checksum is right, or was not compared
)

// NewScanner returns a scanner of the file that src reads. check says whether to compare the
// checksum.
func NewScanner(src io.Reader, check bool) *Scanner {
	s := &Scanner{in: newInput(src), checked: check, doing: DoingStart, next: noTraits}
	s.in.noSum = !check
	return s
}

// SetSize tells the scanner the size of the input in bytes. It then refuses a longer length in the
// file before it allocates memory for it.
func (s *Scanner) SetSize(size int64) { s.in.total = size }

// LeaveLongStrings makes long uncompressed strings large items, which [Builder.BuildLarge] reads without a copy in the Go heap. It has
// no effect without SetSize: nothing else shows that the bytes will come for which the record is allocated.
func (s *Scanner) LeaveLongStrings() { s.leaves = true }

// Version returns the version of the file. It is known after the first call of Next.
func (s *Scanner) Version() int { return s.version }

// Offset returns how many bytes of the file have been consumed.
func (s *Scanner) Offset() int64 {
	if s.packed != nil {
		return s.packed.n
	}
	return s.in.at()
}

// Sum returns what was found out about the checksum. It is known after KindEnd.
func (s *Scanner) Sum() Sum { return s.sum }

// Doing returns what the scanner was doing when it failed.
func (s *Scanner) Doing() Doing { return s.doing }

// Broken returns the key in which the scanner failed, or whose value turned out to be wrong, and
// the type of the value. ok is false if the newest item was not a key.
func (s *Scanner) Broken() (key []byte, t byte, ok bool) { return s.key, s.item.Type, s.hasKey }

// Rest returns the bytes that were read ahead behind the end of the RDB data; the reader still has
// the bytes after them. An AOF file continues with commands there.
func (s *Scanner) Rest() []byte { return s.in.buf[s.in.r:] }

// Next returns the next item of the file. An error says what is wrong and where.
func (s *Scanner) Next() (*Item, error) {
	if s.pending {
		invariants.Fail("rdb: a large value was not read")
	}
	if !s.begun {
		if err := s.begin(); err != nil {
			return nil, err
		}
	}
	s.hasKey = false
	s.item = Item{DB: s.db, Expiry: -1, Freq: -1, Idle: -1, At: s.in.at()}
	for {
		s.doing = DoingType
		op := s.in.byte()
		if s.in.err != nil {
			return nil, s.fail()
		}
		done := true
		switch {
		case op >= opSlotInfo:
			done = s.operation(op)
		case op >= firstOperation:
			done = s.ownOperation(op)
		case !s.valkey && (op == opUsed || op == opSlot):
			s.in.length()
			done = false
		default:
			s.value(op)
		}
		if s.in.err != nil {
			return nil, s.fail()
		}
		if done {
			return &s.item, nil
		}
	}
}

// ErrVersion means that the version of the file cannot be read.
var ErrVersion = errors.New("version")

// ErrSignature means that the file does not begin with the magic word of RDB files.
var ErrSignature = errors.New("Wrong signature trying to load DB from file")

// begin reads the head of the file.
func (s *Scanner) begin() error {
	head := string(s.in.next(HeadSize))
	if s.in.err != nil {
		return s.fail()
	}
	digits, valkey := strings.CutPrefix(head, magicValkey)
	redis := false
	if !valkey {
		digits, redis = strings.CutPrefix(head, magic)
	}
	switch {
	case strings.HasPrefix(head, magicPacked):
		return s.unpack(head)
	case !valkey && !redis:
		return ErrSignature
	}
	version, err := strconv.Atoi(digits)
	if err != nil || !readable(version) || valkey != (version >= VersionValkeyMin) {
		return newProblem(ErrVersion, "Can't handle RDB format version %d", version)
	}
	s.version, s.valkey, s.begun = version, valkey, true
	s.from = &source{version: version}
	return nil
}

// fail returns the error of the input together with the key and the position.
func (s *Scanner) fail() error {
	err := s.in.err
	if s.hasKey {
		return fmt.Errorf("key %q at byte %d: %w", s.key, s.in.at(), err)
	}
	return fmt.Errorf("byte %d: %w", s.in.at(), err)
}

// operation reads what follows the opcode op, and reports whether it makes an item of its own.
func (s *Scanner) operation(op byte) (done bool) {
	in, it := s.in, &s.item
	switch op {
	case opExpire:
		s.doing = DoingExpire
		if b := in.next(4); b != nil {
			s.next.setExpiry(int64(int32(binary.LittleEndian.Uint32(b))) * clock.MsPerSec)
		}
		return false
	case opExpireMs:
		s.doing = DoingExpire
		s.next.setExpiry(int64(in.uint64()))
		return false
	case opFreq:
		s.next.freq = int(in.byte())
		return false
	case opIdle:
		s.next.idle = int64(in.length() & (1<<63 - 1))
		return false
	case opSelect:
		s.doing = DoingLen
		n := in.length()
		if n > dbMax {
			in.corrupt("a database of number %d", n)
		}
		s.db = int(n)
		it.Kind, it.DB = KindSelect, s.db
		return true
	case opSlotInfo: // number of a slot, number of its keys, number of those with a TTL
		s.doing = DoingLen
		for range 3 {
			in.length()
		}
		return false
	case opResize:
		s.doing = DoingLen
		it.Kind, it.Keys, it.Volatile = KindResize, in.length(), in.length()
		return true
	case opAux:
		s.doing = DoingAux
		it.Kind = KindAux
		it.Name = append([]byte(nil), in.element()...)
		it.Text = in.element()
		if name := string(it.Name); name == "redis-ver" || name == "valkey-ver" {
			s.from = &source{s.version, string(it.Text[:min(len(it.Text), 32)])}
		}
		return true
	case opFunction:
		s.doing = DoingFunction
		it.Kind, it.Text = KindFunction, in.element()
		return true
	case opModuleAux:
		s.doing = DoingModule
		it.Kind, it.Name = KindModule, moduleName(in.length())
		in.length() // opcode of the number that follows
		in.length() // when the module wants to read its data
		it.SearchIndexes = in.skipModuleAux(it.Name)
		return true
	case opEOF:
		s.end()
		return true
	}
	in.corrupt("functions of a pre-release of Redis 7")
	return false
}

// ownOperation is operation for opcodes that mean one thing to Redis and another one to Valkey.
func (s *Scanner) ownOperation(op byte) (done bool) {
	switch {
	case s.valkey && op == opSlotImport:
		s.doing = DoingLen
		s.slotImport()
	case s.valkey && op == opCommand:
		s.in.corrupt("a command among the keys, which Valkey sends only to replicas that ask for it")
	case s.valkey:
		s.in.err = unknownType(op)
	case op == opTemplate:
		s.doing = DoingLen
		s.template()
	case op == opKeyMeta:
		s.doing = DoingModule
		class := s.in.skipKeyMeta()
		if !s.metaReported {
			s.metaReported = true
			s.item.Kind, s.item.Name, s.item.SearchIndexes = KindModule, class, false
			return true
		}
	}
	return false // opKeep has nothing behind it
}

// slotImport reads which slots were on their way to the server.
func (s *Scanner) slotImport() {
	in := s.in
	in.skipString() // name of the move
	n := in.length()
	if n > slot.Count {
		in.corrupt("a move of %d ranges of slots", n)
	}
	if s.moving == nil {
		s.moving = new(slot.Set)
	}
	for ; n > 0 && in.err == nil; n-- {
		first, last := in.length(), in.length()
		if last >= slot.Count {
			in.corrupt("a move of the slots %d to %d", first, last)
		}
		for ; first <= last && in.err == nil; first++ {
			s.moving.Add(int(first))
		}
	}
}

// setExpiry stores when the next key expires, in Unix milliseconds. In Redis 6.0 and older, EXPIRE and
// the options of SET could overflow, so a file may have a negative time: such a key expired long
// ago. Only -1 means that the key has no TTL, as in Redis.
func (t *traits) setExpiry(ms int64) {
	if ms < -1 {
		ms = 0
	}
	t.expiry = ms
}

// dbMax is the largest number that a database can have.
const dbMax = 1<<31 - 1

// end reads the checksum at the end of the file.
func (s *Scanner) end() {
	s.doing = DoingSum
	s.item.Kind = KindEnd
	if s.version < versionSum {
		return
	}
	s.in.updateSum()
	want := s.in.sum
	s.in.noSum = true
	got := s.in.uint64()
	switch {
	case s.in.err != nil:
	case got == 0:
		s.sum = SumOff
	case s.checked && got != want:
		s.in.err = newProblem(ErrSum, "RDB CRC error: Wrong RDB checksum expected: (%x) but got (%x). Aborting now.", want, got)
	default:
		s.sum = SumRight
	}
	s.finish()
}

// versionSum is the first version with a checksum.
const versionSum = 5

// ErrSum means that the checksum at the end of a file does not match its bytes.
var ErrSum = errors.New("RDB CRC error")

// value reads a key and finds the end of its value. number is the type of the value in the file.
func (s *Scanner) value(number byte) {
	in, it := s.in, &s.item
	t, ok := typeOf(number, s.valkey)
	it.Kind, it.Type, it.At, it.from = KindKey, t, in.at()-1, s.from
	it.Expiry, it.Freq, it.Idle = s.next.expiry, s.next.freq, s.next.idle
	s.next = noTraits
	if !ok {
		in.err = newProblem(ErrType, "%v, of the key %q; the file has version %d and was written by version %q",
			unknownType(number), in.peekKey(), s.version, s.from.writer)
		return
	}
	s.doing = DoingKey
	s.key = append(s.key[:0], in.element()...)
	if in.err != nil {
		return
	}
	s.hasKey = true
	it.Moving = s.moving != nil && s.moving.Has(slot.Of(s.key))
	s.doing = DoingValue
	it.start = in.at()
	if t == typeNamedPackRef || t == typeNamedRef {
		s.named(t)
		return
	}
	in.mark = in.r
	if t == typeModule {
		it.module = in.length()
		in.r = in.mark
	}
	limit := it.start + largeMin
	if s.packed != nil {
		limit = math.MaxInt64 // a compressed file cannot go back to the value
	}
	long := t == typeString && s.leaves && s.packed == nil && in.atLongString()
	if long || !formats[t].skip(in, t, limit) && in.err == nil {
		in.r = in.mark // the value will be read from here while it is built
		in.mark = -1
		s.pending = true
		it.Key = s.key
		return
	}
	if in.err != nil {
		return
	}
	it.Key, it.Value = s.key, in.buf[in.mark:in.r:in.r]
	in.mark = -1
}

// atLongString reports whether a long uncompressed string begins at the mark, and ends within the input. It consumes nothing.
func (in *input) atLongString() bool {
	if in.total <= largeMin {
		return false
	}
	n, special := in.lengthOrEncoding()
	if in.err != nil {
		return false
	}
	left := in.total - in.at()
	in.r = in.mark
	return !special && n > largeMin && left > 0 && n <= uint64(left)
}

// skipSingle skips a value that is one string.
func (in *input) skipSingle(byte, int64) (whole bool) {
	in.skipString()
	return true
}

// skipPackedExpiry skips a listpack and the expiry time in front of it.
func (in *input) skipPackedExpiry(byte, int64) (whole bool) {
	in.next(wordSize)
	in.skipString()
	return true
}

// skipElements skips a value that is a count and so many elements.
func (in *input) skipElements(t byte, limit int64) (whole bool) {
	if t == typeHashExpiry || t == typeSetExpiry {
		in.next(wordSize)
	}
	for n := in.length(); n > 0 && in.err == nil; n-- {
		if in.at() > limit {
			return false
		}
		in.skipElement(t)
	}
	return true
}

// skipUnknown refuses a type that does not stand in files.
func (in *input) skipUnknown(t byte, _ int64) (whole bool) {
	in.err = unknownType(t)
	return false
}

// skipElement skips an element of a value other than a stream.
func (in *input) skipElement(t byte) {
	switch t {
	case typeZSet:
		in.skipString()
		if n := in.byte(); n < scoreNaN {
			in.next(int(n))
		}
	case typeZSet2:
		in.skipString()
		in.next(wordSize)
	case typeHash:
		in.skipString()
		in.skipString()
	case typeQuicklist2:
		in.length()
		in.skipString()
	case typeHashExpiryOld, typeHashExpiry:
		in.length()
		in.skipString()
		in.skipString()
	case typeHashExpiryLast:
		in.skipString()
		in.skipString()
		in.next(wordSize)
	case typeSetExpiry:
		in.length()
		in.skipString()
	case typeList, typeSet, typeQuicklist:
		in.skipString()
	default:
		invariants.Fail("rdb: the elements of type %d cannot be skipped", t)
	}
}

// ErrType means that a value has a type that cannot be read.
var ErrType = errors.New("Invalid object type")

func unknownType(t byte) error {
	if t == typeModuleOld {
		return newProblem(ErrType, "a value of a module in the form of a pre-release (type %d)", t)
	}
	return newProblem(ErrType, "Unknown RDB encoding type %d", t)
}

// skipStream skips a stream. It is a format.skip.
func (in *input) skipStream(t byte, limit int64) (whole bool) {
	for n := in.length(); n > 0 && in.err == nil; n-- {
		if in.at() > limit {
			return false
		}
		in.skipString()
		in.skipString()
	}
	lengths := 3
	if t >= typeStream2 {
		lengths += 5
	}
	in.skipLengths(lengths)
	for groups := in.length(); groups > 0 && in.err == nil; groups-- {
		in.skipString()
		in.skipLengths(2)
		if t >= typeStream2 {
			in.length()
		}
		for n := in.length(); n > 0 && in.err == nil; n-- {
			if in.at() > limit {
				return false
			}
			in.next(idSize)
			in.next(wordSize)
			in.length()
		}
		for n := in.length(); n > 0 && in.err == nil; n-- {
			if in.at() > limit {
				return false
			}
			in.skipString()
			in.next(wordSize)
			if t >= typeStream3 {
				in.next(wordSize)
			}
			for own := in.length(); own > 0 && in.err == nil; own-- {
				if in.at() > limit {
					return false
				}
				in.next(idSize)
			}
		}
		if t < typeStream5 {
			continue
		}
		for n := in.length(); n > 0 && in.err == nil; n-- {
			if in.at() > limit {
				return false
			}
			in.next(idSize)
		}
	}
	return t < typeStream4 || in.skipProducers(limit)
}

// skipProducers skips what a stream keeps of idempotent producers. Its result has the meaning that it has for skipStream.
func (in *input) skipProducers(limit int64) (whole bool) {
	in.skipLengths(2) // how long ids of requests are kept, and how many
	for n := in.length(); n > 0 && in.err == nil; n-- {
		in.skipString()
		for ids := in.length(); ids > 0 && in.err == nil; ids-- {
			if in.at() > limit {
				return false
			}
			in.skipString()
			in.skipLengths(2) // id of the entry
		}
	}
	in.skipLengths(2) // how many requests came, and how many of them twice
	return true
}

func (in *input) skipLengths(n int) {
	for range n {
		in.length()
	}
}

// skipKeyMeta skips what modules keep with a key, and returns the first name among them, such as
// META-abcd.
//
// COMPAT: newer-details: kvorum has no commands for it.
func (in *input) skipKeyMeta() (class []byte) {
	const letters, otherBits, size = 4, 8, 4
	for n := in.length(); n > 0 && in.err == nil; n-- {
		spec := in.next(size)
		if class == nil && spec != nil {
			class = append([]byte("META-"), decodeName(uint64(binary.LittleEndian.Uint32(spec))>>otherBits, letters)...)
		}
		in.skipModule()
	}
	return class
}

// moduleVersion masks the version of a module's encoding in the number of its type.
const moduleVersion = 1<<moduleVersionBits - 1

// moduleName returns the name that is encoded in the number of a module's type.
func moduleName(id uint64) []byte {
	const letters = 9
	return decodeName(id>>moduleVersionBits, letters)
}

// decodeName returns the n letters that a number stands for, six bits each.
func decodeName(number uint64, n int) []byte {
	name := make([]byte, n)
	for i := n - 1; i >= 0; i-- {
		name[i] = moduleLetters[number&(1<<moduleLetterBits-1)]
		number >>= moduleLetterBits
	}
	return name
}
