// Package metamorphic performs the same requests on the same data in different ways, and expects
// equal replies and equal data at the end. It compares kvorum with itself; other tests check that
// the replies are correct.
//
//	               ┌─► plain: the directives' defaults, one loop     ──► replies, digest
//	seed ──► stream┼─► packed, spread, changing: other thresholds of encodings ──┤ equal
//	               ├─► loops: several event loops                       ──┤
//	               ├─► multi: in transactions                           ──┤
//	               ├─► scripts: each command is called by a script      ──┤
//	               └─► long: commands leave their loops                 ──┘
//
// A stream is a number of requests on a few keys of all types, made from templates and a seed.
// The ways are a table. A new way, such as one that loads its data from a file or another server,
// needs only a new row.
//
//	KVORUM_LONG=1 go test ./test/metamorphic -seed 7         begin with stream 7
//	KVORUM_LONG=1 go test ./test/metamorphic -seconds 600    a longer run
//	METAMORPHIC_SECONDS=600                    the same by environment
//
// I1: nothing in a stream depends on the time at which it runs or on chance; if a reply does,
// only its type and number of elements are compared. I2: a template's mark allows only the order
// of elements in hashes and sets to differ.
//
// Tests only; no package of the program may import it.
package metamorphic
