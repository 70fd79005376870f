// Package upgrade tests two promises to users of kvorum: this version loads all data that a
// released version has stored, and it still has the commands, options, directives and flags of
// the released version.
//
// testdata has a folder for each released version, written by the binary of this version:
//
//	dump-9.rdb ... dump-12.rdb   files of RDB version 9 to 12
//	appendonlydir/               a log with a base, a rewrite behind it, and its history
//	commands/appendonlydir/      the same log with a base that is written as commands
//
//	data.txt                     the data in each file, as that binary has shown them
//	surface.txt                  its commands, directives and programs
//
// The folder of 4044435a has the files of a group with min-sync-replicas, which group_test.go describes,
// and the records of a pool's migration, which migration_test.go describes. That of 58192e9a has only
// a nodes.conf, a sentinel.conf, an ACL file and functions, which state_test.go describes.
//
// From f72d078f on, the data include JSON and the probabilistic types.
//
// The folder backup-1 is a repository of kvorum backup in format 1.
//
// A release that changes a format, or adds a command or directive, gets a folder of its own:
//
//	KVORUM_SERVER=/path/to/released/kvorum go test ./test/upgrade -run Write -write testdata/VERSION
package upgrade
