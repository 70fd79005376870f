// Package move tests the way from fixed servers to a cluster as a whole, while clients go on.
//
//	clients ─► kvorum proxy ─┬─► old servers ◄── relay ◄─┬─ kvorum cluster import
//	                         └─► cluster ◄───────────────┘
//
// Codis is played by a dashboard and servers of the tests (stage_test.go). CODIS_BIN names a directory with the real codis-dashboard and
// codis-server, which the same tests then use instead.
//
// The import reaches the old servers through relays, which hold it up at a chosen request. So a test can kill or stop any process
// at a known step. KVORUM_MOVES=all runs each fault at each step (make move).
//
// Tests only; no package of the program may import it.
package move
