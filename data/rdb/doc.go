// Package rdb encodes data as RDB files and as payloads of DUMP, and decodes both.
//
// Writing has two stages, so that a shard is locked only while data are copied:
//
//	record -- Form.StageKey --> frames --+-- Finisher ---> bytes of the file
//	                                     +-- Commander --> commands, for an AOF without RDB
//
// Frames (frames.go) are close to what the file will contain, but strings are not encoded yet, and
// the pending entries of a stream's group stand in one list (group.go). The second stage needs no
// lock: it writes strings that are integers as integers, and compresses long strings.
//
// A large value may be staged in parts: first StageHead with the number of its elements; then each
// element with StageElement (fields and members, in any order) or StageNode (nodes, in order), or
// the plain bytes of a string. After the nodes of a stream come the pieces that StageFollow
// returns, with StageClaim for each pending entry. From the head of a key to its last part nothing
// else may be written to the file.
//
// Reading is done by a Scanner and Builders. The Scanner walks over the file: it finds where each
// key begins and ends without understanding values. A Builder makes records of the values in a
// given arena. Several Builders may work on the keys that one Scanner finds. Input is never
// trusted: a length is compared with the bytes that are there, a listpack or other packed value is
// checked as a whole before any of its elements is used, and the elements of a collection must be
// distinct.
//
// Redis up to 8.12 and Valkey up to 9.2 write versions that are read (docs/design/rdb.md). Their
// types that kvorum does not have are skipped by the Scanner and refused by a Builder.
//
// I1: a value that was read is one that commands could have made: only a stream may be empty, and a
// packed value is within the given limits. I2: an error names its position in bytes from the start
// of the file, and leaves nothing allocated. I3: the memory that reading uses is at most the size
// of the input times a constant (lzf.ExpandMax). Two things can need more: hashes with shared names of fields,
// which get copies of the names, and the values of a file that is compressed as a whole.
//
// Functions that take a record are called with the lock of its shard held. The package opens no
// files and starts no goroutines; time is an argument.
package rdb
