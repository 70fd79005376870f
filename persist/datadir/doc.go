// Package datadir has the record that a server keeps of its data directory, and decides from it which file a start loads.
//
// The record is kvorum-PORT.json in dir. It identifies the RDB file and the AOF as the server has left them, orders them by age, and holds
// what replication must remember. Inspect compares it with the directory, and finds each file
//
//	unchanged   also if the whole directory was copied; an AOF may have lost its end in a crash
//	changed     by an operator: the configuration alone says what is loaded
//	shared      an RDB file that another server in the directory has saved: loaded like a changed one, but it is no restore
//	foreign     written since by a server that keeps no record: the whole record is void
//
// Age is a generation number, which rises whenever the AOF begins or ceases to get the writes. A file has that of its beginning:
//
//	generation   1        2          3
//	AOF                   ├──────────┤            outdated by the last snapshot only
//	snapshots       ●         ●          ●
//
// D1: a new version of a file is in the record before it gets its name, and the old one leaves the record afterwards, so a crash leaves
// no file that passes for changed. D2: a record that is missing, damaged or stale never prevents a start. D3: Inspect writes nothing,
// and reads a few kilobytes of each data file.
//
// Callers: package persist, which alone writes the record of a running server, and programs that prepare a start.
package datadir
