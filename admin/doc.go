// Package admin builds, checks, repairs and changes clusters of kvorum, Redis and Valkey nodes. The command line (kvorum cluster),
// the dashboard and the chart's jobs call it. Its messages are those of redis-cli --cluster, so that scripts go on working.
//
//	Run(Operation, Options) ─► session: connections to all nodes, and what they say
//	                              ├─ package plan decides what is to be done
//	                              └─ a file per operation does it, node by node
//
// A session belongs to one goroutine. Work on several nodes at once goes through topology.AskAll, which waits for all.
//
// M1: no operation changes anything before its plan has been printed and accepted. M2: every wait for a node
// has a limit. M3: an operation that foresees harm to keys ends with a Refusal, unless it is forced or finishes an open slot.
//
// The package must not parse command lines, handle signals, or take its options from the environment.
package admin
