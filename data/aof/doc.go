// Package aof knows the files of the AOF: which files there are, in which order they
// are read, and what they contain.
//
//	appendonlydir/appendonly.aof.manifest       names the files to load, in their order
//	appendonlydir/appendonly.aof.2.base.rdb     all data at a cut (or .base.aof: as commands)
//	appendonlydir/appendonly.aof.5.incr.aof     the effects since that cut
//	appendonlydir/appendonly.aof.6.incr.aof     the effects since the next cut, while a new
//	                                            base is being written; the AOF grows here
//
//	appendonlydir/appendonly.aof.history        which replication ID the newest incr
//	                                            file belongs to, if known (history.go)
//
// A rewrite first makes a new incr file and directs all effects from the cut on to it. It then
// writes the data as of the cut to a new base file, and replaces the manifest. The old base file
// and the old incr files become history: they are removed, and then leave the manifest.
//
// The package reads and writes through vfs, only during calls of its methods. It has no goroutine
// and no clock: package persist runs the writer and decides when to rewrite. It executes no
// commands: a Reader hands them to its caller.
//
//	L1  Each change of the manifest is one Rename. Before it, every file that the new
//	    manifest names and that has content exists under its name; after it, the directory
//	    is synced.
//	L2  A file is removed only when no manifest on the disk needs it.
//	L3  The numbers of files only grow: a name is never used twice.
//	L4  A Reader returns whole commands only. Its Offset is the end of the last whole
//	    command, so that an incomplete end of the file can be cut off there.
//
// Not safe for concurrent use; the owner of a Dir makes its calls one at a time.
package aof
