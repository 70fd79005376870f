// Package plan decides what a manager of clusters does: it turns what nodes say about their cluster into steps.
//
//	CLUSTER NODES ─► nodetable.Parse ─► a plan: which slots move where, which node follows which
//
// The package is pure: it has no connections, no clock and no random numbers of its own. So a plan can be
// shown before anything changes, and tested without servers. Any goroutine may call its functions.
package plan
