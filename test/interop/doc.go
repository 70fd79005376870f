// Package interop runs programs with common client libraries against kvorum and against a real
// server, and compares what the programs see.
//
//	go-redis, rueidis       in the test's process
//	ioredis, node-redis     a node process per run, node/main.mjs
//
//	program ──► redis-server          ──► transcript ──┐
//	        ──► kvorum, one loop      ──► transcript ──┼── equal, line by line
//	        ──► kvorum, several loops ──► transcript ──┘
//
// A program is a table of scenarios. Each scenario has a few everyday uses of one feature,
// written for its library. The libraries connect with their default options, unless a scenario
// tests an option. A scenario records calls, results, and errors by the type that the library
// gives them: this is its transcript. To test a new feature, add a scenario to each table.
//
// I1: a transcript has nothing that is random or depends on the time or the machine. Scenarios
// record a condition instead of such a value (a time to live within limits), and ports and paths
// are replaced before the comparison. I2: a scenario leaves the server empty, with its first
// configuration. I3: the expected transcript always comes from a real server in the same run. The
// texts of a server before 7.2 are changed to those of 7.2 where they are known to differ.
//
// All programs also run over encrypted connections (tls_test.go), and through kvorum proxy
// (proxy_test.go), which names the scenarios that it leaves out.
//
// The Node programs need node 18 and the modules of node/package-lock.json, which
// `make deps` installs. Without them their tests are skipped with a reason.
//
//	REDIS_SERVER=...   another server to compare with; one of 7.2 also shows the
//	                   texts and fields that Debian's 7.0 does not have
//	KVORUM_NO_NODE=1   leaves the Node libraries out
//
// Other tests have masters and replicas of both kinds (replication_*_test.go). Clients write to
// the master, with a seed for the commands, while connections are cut, servers are killed and
// restarted, and failovers happen. At the end the data are equal, and there were no unnecessary
// full synchronizations. TestChaos does this in network namespaces that lose packets, delay them
// or let them pass in one direction only. It needs root, the program ip of iproute2 and TAP
// devices; otherwise it is skipped.
//
//	KVORUM_CHAOS=8     repeat each network fault 8 times (make chaos)
//
// Tests only; no package of the program may import it.
package interop
