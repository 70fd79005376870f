// Package lab runs whole deployments in virtual time: the real servers, Sentinels, proxies and tools, with the files of kvorum init, their
// users, TLS and unshortened timeouts. Time passes only while every goroutine waits (testing/synctest), so a test can assert how long a
// failover takes on any machine. A seed repeats the faults, but not the order of goroutines.
//
//	make lab                                        everything
//	make lab RUN='Sweep/cluster-sync/stalled_disk'  some rows; TESTFLAGS=-timeline also prints the timelines of those that pass
//
// Where things are:
//
//	sweep_test.go      the table of deployments, faults and durations
//	faults_test.go     how each fault is caused
//	clients_test.go    the kinds of applications
//	checks_test.go     how a row is checked
//	load_test.go       slow links, a client that saturates them, and the checks for that
//	needless_test.go   bad networks that must cause no failover
//	operations_test.go the sweep of tools
//	parity_test.go     the same programs (applications_test.go) with and without min-sync-replicas
//	oneserver_test.go  what programs (observers_test.go) see through a proxy, and its checker (observations_test.go)
//	uncommitted_test.go   histories of reads at a master whose last writes are lost
//	diagnosis_test.go  the problems, events and outages of admin/survey, compared with what has happened
//	operator_test.go, layout_test.go, ledger_test.go   helpers of the remaining tests
//	lab.go, host.go, service.go, disk.go, network/   the fixture
//
// Every test fails on an ACL denial, on a server that ends with an error, and on leaked memory blocks or goroutines. A failure prints one
// merged timeline of all hosts. docs/design/tests.md says what the lab cannot show.
package lab
