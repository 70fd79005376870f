// Package linear checks that concurrent clients of a server with several event loops see all
// commands in one common order.
//
//	clients ──► kvorum --io-threads 4 ──► history: call, return, reply ──► checker
//
// Clients send random commands on few keys, and the times of call and return are recorded. A
// linearizability checker (porcupine) looks for an order of the commands that explains all
// replies. There are long histories for single keys, and short ones for several keys at once
// (MSET, MGET, RENAME ...), because the search takes exponential time. Two more tests run at full
// speed, for which the checker is too slow: no reader may ever see half of a command on several
// keys, of a FLUSHALL or of a SWAPDB, and afterwards no memory may be lost (DEBUG MEMCHECK).
//
//	KVORUM_LONG=1 go test ./test/linear -seed 7          the same commands again
//	KVORUM_LONG=1 go test ./test/linear -seconds 300     a longer run (LINEAR_SECONDS)
//	KVORUM_BUILDFLAGS=-race ...            with a server that detects races
//
// I1: a test with changed histories shows that the checker finds errors. I2: a seed determines
// the commands of each client, but not their order in time.
//
// test/lab uses the model for histories with late replicas and a failover.
//
// Tests only; no package of the program may import it.
package linear
