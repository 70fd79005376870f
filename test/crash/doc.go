// Package crash tests that data survive. The machine of a server crashes after any operation on a
// file, the disk fails at any of them, or the server is killed. Other tests load the AOF of
// kvorum in redis-server and the other way round, and compare the data.
//
// For crashes of the machine and the disk the server runs in the test's process, on a file system
// in memory that knows what has been synced. KVORUM_CRASHES=all tests every file operation
// instead of every fourth. KVORUM_KILLS is how often a server is killed.
//
// Groups of three servers with min-sync-replicas run in the same way, on their real AOF, history and group files:
//
//	scenarios_test.go  elections, resyncs, rewrites and starts, with a crash of one, two or three members at each file operation
//	damage_test.go     one damaged AOF among three
//	survives_test.go   the table "What survives what" of docs/ops/sync.md
//	restartwait_test.go  two members resume after min-sync-restart-wait, if they are intact
//	group_test.go      the group; machine_test.go its disks and crashes; relay_test.go its network; workload_test.go its client
//
// A seed fixes the scenario, the settings, the victims and the crash points, but not the order of goroutines: repeat a
// failure with -count. A failed run prints the logs of all servers, the client's writes and the file operations in one order.
package crash
