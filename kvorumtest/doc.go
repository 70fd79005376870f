// Package kvorumtest runs real kvorum servers, Sentinels and clusters inside the process of a Go test.
//
//	s := kvorumtest.Server(t, "maxmemory 8mb")
//	rdb := redis.NewClient(&redis.Options{Addr: s.Addr()})
//	s.FastForward(time.Hour) // TTLs expire
//
//	c := kvorumtest.Cluster(t, 3, 1)
//	c.Kill(c.MasterOf("user:7"))
//	c.AwaitSettled() // a replica has been promoted
//
// Nodes listen on 127.0.0.1, on ports that the kernel chooses, and are named by their addresses. Directives are lines of a
// configuration file. Each deployment is independent of the others, so tests may run in parallel, and it stops when its test ends.
// If the test has failed, it shows the end of each node's log. The manual has the details, in docs/ops/go-tests.md.
//
// Functions and methods report errors with t.Fatal. Methods may be called from several goroutines.
//
// Invariants:
//
//	I1  After its test a deployment has no goroutine, file descriptor or file, and the memory of its data is free.
//	I2  No setting of the process changes: working directory, garbage collector, GOMAXPROCS, limits, priority, signals.
//	I3  A node keeps its ports until the test ends, also while it is down: on Linux no other server can listen there.
package kvorumtest
