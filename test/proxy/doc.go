// Package proxy tests kvorum proxy as a whole: clients, the proxy, and real servers behind it.
//
//	test, go-redis, redis-cli ──► kvorum proxy ──► redis-server, kvorum server
//	                        └───► nutcracker ────┘   the same requests, to compare
//
// All of them listen on Unix sockets in directories of the tests, so that no test needs a port.
//
// Tests only; no package of the program may import it.
package proxy
