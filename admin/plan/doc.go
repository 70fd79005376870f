// Package plan decides what an administrative operation does, and what harm it can do. The command line, the dashboard and the chart's
// jobs only show its findings, and obtain consent.
//
//	CLUSTER NODES ─► nodetable.Parse ─► which slots move where, which node follows which
//	watch.Examine ─► Server ─► Migration, Failover, NewReplica, Removal, Limit ─► steps and Findings ─► admin.Execute
//	INFO, CLUSTER SITE NODES ─► AssessSites ─► lag and Findings; Switchover, Promotion
//
// The package is pure: it has no connections, no clock and no random numbers of its own. So a plan can be
// shown before anything changes, and tested without servers. Any goroutine may call its functions.
package plan
