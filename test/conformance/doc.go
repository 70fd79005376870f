// Package conformance sends the same random requests to kvorum and to a real
// server and compares every reply, byte for byte, the keyspace events, and the data
// left behind.
//
//	spec rows ──► generator ──► stream ──► kvorum, one loop and several
//	                                  └──► redis-server        ── compare ──► shrink, print
//
// Streams are made from a seed and the command table: the grammar of the arguments in a row says
// what to send, so a new command is tested as soon as it has a row. A stream runs over several
// connections, one batch at a time, so that both servers execute the same commands in the same
// order, whatever the number of loops. A stream that fails is shrunk to a few commands and
// printed, with its seed, as a script of internal/datadriven. A second test changes the bytes of
// requests instead of their words, and also compares whether the connection is closed. One request
// in eight is a script that calls the command, so that scripts meet the same commands. Some requests are in
// transactions, and in some streams further clients wait for elements (BLPOP and the like), so that it shows whom a
// request serves.
//
// TestStorm sends the same requests from many clients at once, together with commands about the whole server. Then no
// reply is known in advance: it checks that each request gets one, and that a real replica, the restarted server, and
// a real server on the same files have the same data.
//
//	make random RANDOMTIME=3h                     all of it for hours, with new seeds
//	KVORUM_LONG=1 go test ./test/conformance                    a short run, always with the same streams
//	KVORUM_LONG=1 go test ./test/conformance -seed 7            begin with stream 7
//	KVORUM_LONG=1 go test ./test/conformance -seconds 600       a longer run
//	KVORUM_LONG=1 go test ./test/conformance -streams 20        the same streams on a machine of any speed
//	KVORUM_LONG=1 go test ./test/conformance -failures 20       do not stop at the first mismatch
//	KVORUM_LONG=1 go test ./test/conformance -only set,get      only these commands, for a server that replies to others differently
//	CONFORMANCE_SECONDS=600, REDIS_SERVER=...     the same by environment; another server
//
// I1: nothing in a stream depends on the time at which it runs: keys have expired long ago or
// will expire far in the future, and no two do so at the same time. I2: rules_test.go lists, with
// reasons, what two correct servers may reply differently; all other replies are compared byte
// for byte. newer_test.go adds what only Redis 8 and Valkey 9 do differently.
//
// Only tests; no package of the program may import it.
package conformance
