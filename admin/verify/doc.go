// Package verify checks that two copies hold the same data while both serve: masters and their replicas, or two deployments.
//
//	Against (plan.go), Replicas (replicas.go) ─► comparison of two sides ─► Result
//	                                               ├─ scans the second side for keys that the first lacks      (worker.go, scan.go)
//	                                               ├─ then scans the first side, and compares each key         (read.go)
//	                                               └─ a key that seems to differ is a suspect, and read again  (suspects.go, catchup.go)
//
// Package compare reads and compares single keys. Package survey finds the servers, and follows failovers and reshardings.
//
//  1. A key is reported only after it has differed in each of many readings, and its values were unchanged on both sides
//     from one reading to the next, or the same side has lacked it.
//     Between two readings, servers that replicate each other have reached the same offset.
//  2. A key counts as equal only if one reading has shown that.
//  3. A slot counts as scanned only if one process has had it from the first to the last step of a SCAN. So each key that exists all the
//     time is seen, also across a restart, a failover or a resharding. An open slot is scanned at its source, and then at its target.
//     If a side takes the data of another replication ID, or swaps databases, the comparison begins anew.
//  4. Memory is bounded by suspectsMax and DifferencesMax, whatever the number of keys.
//  5. Each server, slot and key that is neither equal nor different is in the Outcome, with the reason.
//
// The package must not write to a server, and must not print.
package verify
