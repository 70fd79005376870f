// Package upgrade tests backward compatibility: this version loads all files that a released version has written, and still has the
// names in testdata/documented.txt, to which a release adds those that it documents. The tests need only Go: no Redis, no git and no root.
//
// testdata has a directory for each release, named after its commit, with files that its binary has written. They are never regenerated.
//
//	dump-9.rdb ... dump-12.rdb   RDB versions 9 to 12; from f72d078f on with JSON and the probabilistic types
//	appendonlydir/               an AOF after a rewrite, with its history file
//	commands/appendonlydir/      the same AOF with a base that is written as commands
//	data.txt                     the data in each of these, as that binary has shown them
//
// Value compression changes none of these formats. This command writes the files for a new release:
//
//	KVORUM_SERVER=/path/to/released/kvorum go test ./test/upgrade -run Write -write testdata/COMMIT
//
// The other samples are copied from running deployments, when a release writes them differently. Each test file describes the scenario:
//
//	nodes.conf, sentinel.conf    state_test.go
//	users.acl, functions.rdb     state_test.go
//	shared.state                 shared_test.go: shared users, settings and functions
//	group/, shard/               group_test.go: members with min-sync-replicas, outside of a cluster and in one
//	witness/                     witness_test.go: a lone master, a replica that is behind, and their witness
//	migration/                   migration_test.go: the records and the journal of a pool migration
//	import-journal               import_test.go: an interrupted cluster import
//	backup/                      backup_test.go: a repository of kvorum backup; testdata/backup-1 is an older one
//	saved/                       backup_test.go: a directory of kvorum backup save
//	records/                     records_test.go: data directories whose records decide the start
//	sites/                       sites_test.go: an active, a standby and a fenced node
//	init/                        programs/host/adopt_test.go, revision_test.go, test/lab/released_test.go: the directories of kvorum init
package upgrade
