// Package compare decides whether two servers have the same key, as far as a client can see. kvorum verify and cluster import share it.
//
//	Reader.Read ─► State ─┐
//	                      ├─► States ─► Verdict
//	Reader.Read ─► State ─┘
//
// A State has digests instead of values, so its size is fixed. It does not depend on the encoding, the product or its version.
//
//  1. A Reader sends only commands that read, and that Redis has since the type exists. It does without MEMORY USAGE if it must.
//  2. Values are read in pieces, except JSON documents and probabilistic types, which no command divides. So a State of a key that is
//     written meanwhile may be one that the key never had. The caller must read a key again before it believes a difference.
//  3. Digests are comparable only within one process.
//  4. A round trip asks for about ExchangeBytes of replies, by the sizes that the server has told for these very keys.
//
// A Reader belongs to one goroutine. The package must not connect, select databases, or wait.
package compare
