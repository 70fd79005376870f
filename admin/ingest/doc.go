// Package ingest copies keys into a cluster: those of running servers while clients go on writing to them, and
// those of files. The master of a Sentinel deployment counts as a cluster of one node.
//
//	server ─► source ─► part ─┬─► sink ─► master of the cluster
//	file   ───────────► part ─┴─► sink ─► ...
//
//	snapshot   every key is restored on its master
//	stream     names of the keys written meanwhile ─► copied again, until few are left
//	compare    all values and expiry times
//	pause      writers wait; the last keys are copied, and what differed is compared again
//	end        a server whose keys move, and are not copied, is emptied before its writers go on
//
// A server that refuses PSYNC has neither a snapshot nor a stream for us: its keys are read by SCAN and DUMP, and the import
// tells since when writes may be missing.
//
// The servers of a pool are copied in the same way, each with the keys that the proxies look for there. Instead of the pause and the
// end, the proxies switch to the cluster: see Pool.
//
// A key that was written is copied as a whole, so no command has to be executed twice or divided between nodes.
//
// A cluster with one database gets the keys of all imported databases there. In one with several databases each key
// keeps the number of its database: see Layout.
//
// A Journal on the disk tells which keys the cluster had before, and which ones an import has brought. So an import
// that was killed can be continued, and never overwrites or deletes keys of the cluster that it has not brought. The import
// of a pool first deletes what earlier attempts have left: see leftovers.go.
//
// I1: no key of the cluster is overwritten that the import has not brought, unless Job.Replace says so. I2: a server is
// emptied only after all its keys were found equal in the cluster. I3: every file is read to its end before the first
// key of the file is copied.
package ingest
