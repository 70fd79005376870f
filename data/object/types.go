package object

import (
	"kvorum/data/mem"
	"kvorum/internal/invariants"
)

// This file lists the data types and their encodings. All that the keyspace does with a value of any
// type (free, copy, measure, compact, read for a snapshot) follows from its two tables.
// CONTRIBUTING.md has the steps to add a type.
//
// The numbers of types and encodings exist only in memory: no file, reply or digest has them. The rows
// have no field names, so that the compiler asks for every field.

// Type is a data type.
type Type uint8

// The data types. A new one goes last.
const (
	String Type = iota
	List
	Set
	ZSet
	Hash
	Stream
	Bloom
	Cuckoo
	CountMin
	TopK
	TDigest
	JSON

	TypeCount // the number of types
)

type typeRow struct {
	name  string // what TYPE replies
	parts Parts
}

var types = [...]typeRow{
	String: {"string", InPages},
	List:   {"list", InNodes},
	Set:    {"set", InElements},
	ZSet:   {"zset", InElements},
	Hash:   {"hash", InElements},
	Stream: {"stream", InNodesAndGroups},

	// The probabilistic types have the names of RedisBloom's module types.
	Bloom:    {"MBbloom--", InArrays},
	Cuckoo:   {"MBbloomCF", InArrays},
	CountMin: {"CMSk-TYPE", InArrays},
	TopK:     {"TopK-TYPE", InArrays},
	TDigest:  {"TDIS-TYPE", AtOnce},

	JSON: {"ReJSON-RL", InPieces},
}

// Encoding says how a value is laid out in memory. Types may share an encoding.
type Encoding uint8

// The encodings. A new one goes last.
const (
	EncRaw Encoding = iota
	EncInt
	EncEmbstr
	EncIntset
	EncListpack
	EncListpackEx  // a packed hash with TTLs on fields: timed.go
	EncHashtableEx // a table of such a hash, and a tree by expiry time
	EncHashtable
	EncSkiplist  // a table and a tree: Redis has a skip list in place of the tree
	EncQuicklist // a tree of listpacks
	EncStream
	EncSketch   // of all probabilistic types: sketch.go
	EncRemains  // no key has it: remains.go
	EncJSONText // a small document, in its root block: json.go
	EncJSONTree
	EncCompressed // of any type; clients see the plain encoding: compressed.go

	EncodingCount // the number of encodings
)

type encodingRow struct {
	name      string    // what OBJECT ENCODING replies
	structure structure // nil only for strings and compressed values, which have no root block
}

var encodings = [...]encodingRow{
	EncRaw:         {"raw", nil},
	EncInt:         {"int", nil},
	EncEmbstr:      {"embstr", nil},
	EncIntset:      {"intset", packedValue{}},
	EncListpack:    {"listpack", packedValue{}},
	EncListpackEx:  {"listpackex", timedPack{}},
	EncHashtableEx: {"hashtable", tableValue{EncHashtableEx}},
	EncHashtable:   {"hashtable", tableValue{EncHashtable}},
	EncSkiplist:    {"skiplist", tableValue{EncSkiplist}},
	EncQuicklist:   {"quicklist", listValue{}},
	EncStream:      {"stream", streamValue{}},
	EncSketch:      {"raw", sketchValue{}},
	EncRemains:     {"remains", remainsValue{}},
	EncJSONText:    {"raw", packedValue{}},
	EncJSONTree:    {"raw", jsonTree{}},
	EncCompressed:  {"compressed", nil},
}

// These lines do not compile if a constant above has no row, or does not fit in the header.
var (
	_ [TypeCount]typeRow         = types
	_ [EncodingCount]encodingRow = encodings
	_ [1<<typeBits - TypeCount]struct{}
	_ [1<<encodingBits - EncodingCount]struct{}
)

// structure is how the blocks of a value hang on its root block. The paths of ordinary commands do not
// call it: they test for strings and packed values first.
type structure interface {
	// free frees about budget buckets or nodes, and reports whether all blocks but the root are freed.
	// The next call continues.
	free(a *mem.Arena, root mem.Handle, budget int) (done bool)
	// cost estimates the number of blocks. It decides whether a value is freed, copied and dumped in slices.
	cost(root mem.Handle) int
	// blocks calls fn for every block but the root. MEMORY USAGE with SAMPLES 0 and the check for leaks count these.
	blocks(root mem.Handle, fn func(mem.Handle))
	// weigh estimates the bytes of these blocks from so many elements or nodes, at least one. It is exact if there are no more.
	weigh(root mem.Handle, samples int) int
	// copy returns the root of a copy in the arena a that shares no block with the value. It calls pause
	// between any two elements or nodes.
	copy(a *mem.Arena, root mem.Handle, pause func()) mem.Handle
	// move is MoveValue for the record h, whose value has no cut.
	move(h mem.Handle, from, budget int) (bytes, examined, next int)
}

// Parts says in which parts a snapshot reads a large value of a type while commands change it: cut.go.
type Parts uint8

// The kinds of parts.
const (
	AtOnce           Parts = iota + 1 // none: whatever its size, the value is copied while its shard is locked
	InPages                           // the bytes of a blob: cuttext.go
	InElements                        // the elements of a table: cut.go
	InNodes                           // a sequence of nodes: cutnodes.go
	InNodesAndGroups                  // the same, and then consumer groups: cutgroups.go
	InArrays                          // the pages of several blobs: sketch.go
	InPieces                          // the text of a JSON document: json.go
)

// Name returns what TYPE replies.
func (t Type) Name() string { return types[t].name }

// Parts returns in which parts a snapshot reads large values of the type.
func (t Type) Parts() Parts { return types[t].parts }

// Name returns what OBJECT ENCODING replies.
func (e Encoding) Name() string { return encodings[e].name }

// packed reports whether a value is one listpack or intset, in its root block.
func (e Encoding) packed() bool { return e == EncIntset || e == EncListpack || e == EncListpackEx }

// structure returns the structure of a value that is not a string.
func (e Encoding) structure() structure {
	s := encodings[e].structure
	if s == nil {
		invariants.Fail("object: encoding %d (%s) has no structure in types.go", e, e.Name())
	}
	return s
}
