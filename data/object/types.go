package object

import "kvorum/internal/invariants"

// Type is a Redis type. The numbers are the same as in RDB files and in the Redis sources.
type Type uint8

// The types of values.
const (
	String Type = 0
	List   Type = 1
	Set    Type = 2
	ZSet   Type = 3
	Hash   Type = 4
	Stream Type = 6
)

// Name returns what TYPE replies.
func (t Type) Name() string {
	switch t {
	case String:
		return "string"
	case List:
		return "list"
	case Set:
		return "set"
	case ZSet:
		return "zset"
	case Hash:
		return "hash"
	case Stream:
		return "stream"
	}
	invariants.Fail("object: type %d has no name", t)
	return ""
}

// Encoding is the representation that OBJECT ENCODING reports.
type Encoding uint8

// The encodings of strings. Those of other types stand in collection.go, timed.go,
// remains.go and streamblocks.go.
const (
	EncRaw    Encoding = 0
	EncInt    Encoding = 1
	EncEmbstr Encoding = 8
)

// Name returns what OBJECT ENCODING replies.
func (e Encoding) Name() string {
	switch e {
	case EncRaw:
		return "raw"
	case EncInt:
		return "int"
	case EncEmbstr:
		return "embstr"
	case EncHashtable:
		return "hashtable"
	case EncIntset:
		return "intset"
	case EncSkiplist:
		return "skiplist"
	case EncQuicklist:
		return "quicklist"
	case EncListpack:
		return "listpack"
	case EncStream:
		return "stream"
	case EncListpackEx:
		return "listpackex"
	case EncHashtableEx:
		return "hashtable"
	}
	invariants.Fail("object: encoding %d has no name", e)
	return ""
}

// The encodings of collections.
const (
	EncHashtable Encoding = 2
	EncIntset    Encoding = 6
	EncSkiplist  Encoding = 7 // a table and a tree: Redis has a skip list in place of the tree
	EncQuicklist Encoding = 9 // a tree of listpacks
	EncListpack  Encoding = 11
)

// The encodings of timed hashes.
const (
	EncListpackEx  Encoding = 12
	EncHashtableEx Encoding = 13
)

// EncStream is the encoding of streams.
const EncStream Encoding = 10
