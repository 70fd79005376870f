// Package apply is kvorum apply, which brings all hosts to what a directory of kvorum init says.
//
//	connect, lock ─► examine ─► plan, ask ─► package, install ─► retire ─► restart ─► rebalance ─► restore ─► status
//	(shell.go)       (ssh.go)   (plan.go)    (run.go)
//
// It only puts commands in order. They all run on the hosts, so the operator's machine needs no port but that of ssh, and they alone
// decide whether a step is safe.
//
// I1: nothing is changed before every host has been examined, except hosts that are skipped, or removed and unreachable.
// A step that is certain to fail or to do harm stops the whole plan then (refusal.go).
// I2: the plan follows from the hosts' present state. What that cannot show, such as a rebalancing that has only begun, is recorded on
// the hosts before it becomes pending (Action). So anybody can continue an interrupted run.
// I3: a run locks the listed hosts in the order of their names, before it examines any. A lock ends with its connection.
// I4: secrets travel on ssh's standard input, and are kept only in /run, until the connection ends. But a sudo with
// log_input records that input.
//
// It runs the system's ssh instead of a library, because only that honours all of the user's configuration.
package apply
