package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"kvorum/admin/plan"
	"kvorum/admin/wire"
	"kvorum/client"
	"kvorum/process"
)

// Operation is something that Run can do to a cluster.
type Operation interface{ run(*session) error }

// Options are what all operations have in common.
type Options struct {
	Console
	Dialer     client.Dialer // for the nodes of the cluster
	PreferIPv6 bool          // among the addresses of a host name
	Verbose    bool

	DryRun     bool // show what would be done, and change nothing
	Yes        bool // accept plans without a question
	CoverSlots bool // also give unserved slots to masters without a question: the user has accepted the dry run
	Resume     bool // first finish the slot migrations or the import that were interrupted

	Force       bool   // go on where the operation would end with a Refusal. Yes does not imply it
	ForceOption string // how the user sets Force, if not by --force

	SearchOwners    bool // checks look for slots with several owners
	WithUnreachable bool // repair although masters are unreachable: their slots go to others, without their keys
	// Abandon has the IDs of the only masters whose slots WithUnreachable may give away; nil allows any.
	Abandon []string

	Simulate         bool // Rebalance and Drain only show which slots they would migrate
	MigrateTimeoutMs int  // time limit of a MIGRATE; 0 is a minute
	Pipeline         int  // keys per MIGRATE; 0 adapts their number to how long they take
	Replace          bool // overwrite keys that the target has already
	KeyByKey         bool // use MIGRATE even if the nodes support atomic slot migration
	AtomicOnly       bool // fail instead of using MIGRATE
	IgnoreStandbys   bool // migrate or reassign slots although standbys may lose their keys

	// Found, if set, gets the risks before a change and the losses after it. Otherwise they are warnings on Err.
	// Those of a Refusal are only in the error.
	Found func(plan.Finding)

	// CatchInterrupt, if set, derives the context of a phase that must stop in order: joining a new cluster, migrating slots, importing.
	// A program catches signals in it. At other times, as at a question, it may be killed at once.
	CatchInterrupt func(context.Context) (context.Context, context.CancelFunc)
}

// migrateTimeoutMs returns the time limit of a MIGRATE. The default is that of redis-cli.
func (o *Options) migrateTimeoutMs() int { return cmp.Or(o.MigrateTimeoutMs, 60000) }

// Run carries out an operation. It tells the console what it does, and why it fails. The end of ctx stops slot migrations and imports
// in order, and ends waits for nodes. A dry run returns the changes of slots that it foresees, in their order, even with an error.
// The error is a *Failure.
func Run(ctx context.Context, op Operation, o Options) ([]Change, error) {
	s := &session{Options: o, ctx: ctx}
	err := op.run(s)
	if errors.Is(err, wire.ErrNoAnswer) && isRepeatable(op) {
		err = fmt.Errorf("%w\nRun the command again when that node is back, or has been replaced.", err)
	}
	s.close()
	if err != nil {
		s.report(err)
		return s.foreseen, s.failure(err)
	}
	return s.foreseen, nil
}

// isRepeatable reports whether an operation continues from wherever an earlier run has ended, without further options.
func isRepeatable(op Operation) bool {
	switch op.(type) {
	case DelNode, Spread, SiteAdd, SiteSwitchover, SitePromote, SiteRejoin:
		return true
	}
	return false
}

// interruptible returns the context of a phase that must stop in order. The caller calls end after the phase.
func (s *session) interruptible() (ctx context.Context, end context.CancelFunc) {
	if s.CatchInterrupt == nil {
		return context.WithCancel(s.ctx)
	}
	return s.CatchInterrupt(s.ctx)
}

// poll reports whether a condition holds within a timeout, and before the operation is interrupted.
func (s *session) poll(timeout time.Duration, holds func() bool) bool {
	return process.Until(s.ctx, joinPollInterval, timeout, holds)
}

// SaveData saves the data of any server in an RDB file, as Backup does for each master of a cluster. The end of ctx stops it.
func SaveData(ctx context.Context, address, path string, o Options) error {
	n, err := parseAddress(address)
	if filepath.IsAbs(address) { // a Unix socket
		n, err = &node{}, nil
		n.Host = address
	}
	if err != nil {
		return err
	}
	s := &session{Options: o, ctx: ctx}
	return s.fetchRDB(n, path)
}
