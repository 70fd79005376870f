// Package move tests the way from fixed servers to a cluster as a whole, while clients go on.
//
//	clients ─► kvorum proxy ─┬─► old servers ◄── relay ◄─┬─ kvorum cluster import
//	                         └─► cluster ◄───────────────┘
//
// The import reaches the old servers through relays, which hold it up at a chosen request. So a test can kill or stop any process
// at a known step. KVORUM_MOVES=all runs each fault at each step (make move).
//
// Tests only; no package of the program may import it.
package move
