// Package verify tests kvorum verify against real processes, kvorum and the server that it is compared with.
//
//	differences_test.go   it finds what was planted, and nothing else
//	changes_test.go       no false alarm and no gap under lag, eviction, a failover, a restart or a resharding
//	accounts_test.go      status 0 only if all that it was given was compared: unions, open slots, late keys, SWAPDB, Ctrl-C
//	usage_test.go         other deployments, TLS and users, exit statuses, and what it does to the servers
package verify
