package repl

import (
	"slices"

	"kvorum/base/lineage"
)

// The record of a data directory says what was true when the server last ran. Since then another server may have been promoted, the
// addresses may have changed, or the directory may have been copied. So a starting server first asks its peers, and Start.Decide weighs
// their answers against the record and the configuration. Where no answer shows otherwise, the record counts.
//
// COMPAT: repl-role: Redis has the configured role after every restart.

// Start is what a starting server knows by itself. An address is HOST:PORT, and "" in the place of a master means that there is none.
type Start struct {
	// From the configuration.
	Configured string // replicaof
	// Placeholder says that replicaof names the server itself on loopback. Kubernetes operators start every pod so, and assign the roles.
	Placeholder bool
	Clustered   bool // nodes.conf has the role
	Grouped     bool // the group file has the role
	NewNode     bool // a cluster node has started without nodes.conf

	// From nodes.conf and the group file.
	Node, Member string

	// From the record.
	Role     *RememberedRole  // nil: none
	Runs     []string         // the run IDs of the last starts
	Position lineage.Position // the stream of the last run; its offset is only a lower bound unless Stopped is set
	Stopped  bool             // the server has shut down in order
	Replicas []string
	Address  string // where its peers knew the server; "" if that is not recorded

	// Vacated are the addresses that the server had according to any of these files, and at which it does not listen now.
	Vacated []string

	// From the data files.
	Files FileOrigin
	Empty bool // they are known to have no keys

	// A server that has found nobody asks again while it runs.
	Running bool
	Written bool             // clients have written since the start
	Stream  lineage.Position // Position, or the stream that has continued it since the start
}

// RememberedRole is a role that a failover has given a server.
type RememberedRole struct {
	Master     string
	Configured string // replicaof at that time
}

// FileOrigin says who has left the data files as they are.
type FileOrigin uint8

// The origins of the data files.
const (
	FilesUnrecorded FileOrigin = iota // there is no valid record
	FilesOwn                          // the server itself
	FilesRestored                     // an operator
)

// Answer is what the process at an address says about itself.
type Answer struct {
	Address      string
	Node, Member string
	Position     lineage.Position
	Loading      bool   // Position means nothing yet
	Master       string // "" on a master
	Linked       bool   // the link to that master is up
	// MasterIsElsewhere says that Master is an IP address or an announced name which the asking server does not have.
	MasterIsElsewhere bool
	Self              // zero on Redis and Valkey
}

// Verdict says why a server starts with its role.
type Verdict uint8

// The verdicts. With all but Remembered the server takes its configured role.
const (
	AsConfigured Verdict = iota // no role is remembered, or the group file decides
	Remembered                  // nothing overrules the remembered role
	Reconfigured                // replicaof has changed
	Managed                     // replicaof is a placeholder
	Copied                      // the original of this directory runs
	Succeeded                   // another server was promoted later
	Moved                       // the configured master waits at the old address
	Unconfirmed                 // the server is empty, and no peer confirms its role
)

// Decision is how a server starts.
type Decision struct {
	Verdict Verdict
	Master  string
	Witness string // the address whose answer has decided
	// Isolated says that the original has this server's ID in a cluster or a group, which it therefore must not join.
	Isolated bool
	// Resigns says that the server offers its configured master to swap the roles back (resign.go).
	Resigns bool
	// Recovers says that a master may take from the replicas of the last run what its files lack.
	Recovers bool
}

// Questions returns the addresses whose answers can change the decision. There are none at an ordinary restart.
func (s *Start) Questions() []string {
	addresses := slices.Clone(s.Vacated)
	switch {
	case !s.claimsRole():
		// No remembered role counts, so no peer has to confirm one.
	case s.Role.Master == "":
		addresses = append(append(addresses, s.Configured), s.Replicas...)
	case s.isDisposable():
		addresses = append(addresses, s.Role.Master)
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// Decide decides from the answers to the Questions. An address that was silent has no answer.
func (s *Start) Decide(answers []Answer) Decision {
	d := Decision{Master: s.Configured}
	if original := firstAnswer(answers, s.isOriginal); original != nil {
		d.Verdict, d.Witness, d.Isolated = Copied, original.Address, s.sharesMembership(original)
		return d
	}

	// An operator wants the restored data, and replicas refuse a master with a new node ID.
	d.Recovers = s.Files != FilesRestored && !s.NewNode

	switch {
	case s.Role != nil && s.isReconfigured():
		// The new replicaof may only be the new address of the same server, which still follows this one.
		d.Verdict = Reconfigured
		swappable := !s.Clustered && !s.Grouped && s.Files != FilesRestored
		d.Resigns = swappable && s.Role.Master == "" && s.Configured != ""
	case s.Role != nil && s.Placeholder && !s.Grouped:
		// All its peers may have new addresses, and the operator may have promoted one of them.
		d.Verdict = Managed
	case !s.claimsRole():
		// No remembered role counts, so the server starts as configured.
	case s.Role.Master == "":
		d.Verdict, d.Witness = s.masterVerdict(answers)
		d.Resigns = d.Verdict == Moved || d.Verdict == Unconfirmed
	case s.isDisposable() && firstAnswer(answers, s.isRememberedMaster) == nil:
		d.Verdict = Unconfirmed
	default:
		// Silence promotes no server with data: its master may only be unreachable, and there would be two.
		d.Verdict = Remembered
	}
	if d.Verdict == Remembered {
		d.Master = s.Role.Master
	}
	return d
}

// masterVerdict decides about a remembered master.
func (s *Start) masterVerdict(answers []Answer) (v Verdict, witness string) {
	waiting := firstAnswer(answers, func(a *Answer) bool { return a.Address == s.Configured && s.isFollower(a) })

	// If the configured master still follows this server, a replica that has left may only have been detached, and yielding to it would
	// make these two the replicas of each other. Only Sentinels would end that.
	successor := firstAnswer(answers, func(a *Answer) bool { return s.isSuccessor(a) && (waiting == nil || a.Sentinels) })

	swaps := waiting != nil && s.isStranded(waiting) && !s.wouldAbandon(answers, waiting)

	switch {
	case successor != nil && !s.Written:
		return Succeeded, successor.Address
	case successor == nil && swaps:
		return Moved, waiting.Address
	case s.isDisposable() && !s.Running && firstAnswer(answers, s.isFollower) == nil:
		return Unconfirmed, ""
	}
	return Remembered, ""
}

func firstAnswer(answers []Answer, matches func(*Answer) bool) *Answer {
	for i := range answers {
		if matches(&answers[i]) {
			return &answers[i]
		}
	}
	return nil
}

func (s *Start) isReconfigured() bool { return s.Role.Configured != s.Configured || s.Clustered }

// claimsRole reports whether the remembered role counts unless peers overrule it.
func (s *Start) claimsRole() bool {
	decidedElsewhere := s.Grouped || s.Placeholder
	return s.Role != nil && !s.isReconfigured() && !decidedElsewhere
}

// isDisposable reports whether the server has nothing to lose, and was stopped on purpose, like a test fixture. After a crash its
// deployment presumably goes on.
func (s *Start) isDisposable() bool { return s.Empty && s.Stopped }

// isOriginal reports whether another process runs from the directory of which this server has a copy. One that is shutting down is
// being replaced by this one. A process at another address than this server's own may itself be the copy, as a replica that was seeded.
func (s *Start) isOriginal(a *Answer) bool {
	if s.Running || a.Stopping || !slices.Contains(s.Vacated, a.Address) {
		return false
	}
	continuesLastRun := len(s.Runs) > 0 && slices.Contains(a.Runs, s.Runs[len(s.Runs)-1])
	return continuesLastRun || s.sharesMembership(a)
}

func (s *Start) sharesMembership(a *Answer) bool {
	sameNode := s.Node != "" && a.Node == s.Node
	sameMember := s.Member != "" && a.Member == s.Member
	return sameNode || sameMember
}

// isSuccessor reports whether a server is or follows a master that has taken over this server's stream.
func (s *Start) isSuccessor(a *Answer) bool {
	reach, continues := a.Position.Reach(s.Position.ID)
	works := a.Master == "" || a.Linked
	if !continues || !works || a.Position.SameStream(s.Position) {
		return false
	}

	// A server that lacks recorded writes has left while this one was working. That was a failover only if Sentinels stand behind it, as
	// after a partition; otherwise an operator has detached it.
	elected := a.Sentinels && slices.Contains(s.Replicas, a.Address)
	return reach >= s.Position.Offset || elected
}

// isFollower reports whether a server is still a replica of this one. Before it has data, only the address tells.
func (s *Start) isFollower(a *Answer) bool {
	if a.Master == "" {
		return false
	}
	withoutData := a.Loading || a.Position.Offset == 0
	return isOnStream(a.Position, s.Stream) || (withoutData && a.Master == s.Address)
}

// isStranded reports whether a follower looks for this server where it no longer is, and would be the master if this one resigned. Under
// address translation it uses another address than the recorded one, and nothing can be told.
func (s *Start) isStranded(a *Answer) bool {
	atOldAddress := a.MasterIsElsewhere && (s.Address == "" || a.Master == s.Address)
	stranded := atOldAddress && !a.Linked && a.Revertible
	return stranded && s.Files != FilesRestored // its newer data would undo the restore
}

// wouldAbandon reports whether a third server may have writes that a crash has taken from this one, and that the waiting one lacks, too.
// While it follows the old address, the waiting one could not recover them.
func (s *Start) wouldAbandon(answers []Answer, waiting *Answer) bool {
	return !s.Stopped && slices.ContainsFunc(answers, func(a Answer) bool {
		return s.isFollower(&a) && a.Master == waiting.Master && a.Position.Offset > waiting.Position.Offset
	})
}

// isRememberedMaster reports whether the remembered master of a replica still has the stream that this replica had.
func (s *Start) isRememberedMaster(a *Answer) bool {
	related := lineage.Compare(s.Position, a.Position).Related()
	if s.Running { // this server is a master meanwhile, and gives that up only for proof
		return a.Address == s.Role.Master && related && a.Master == ""
	}
	mayBeRelated := a.Loading || a.Promoted || !s.Position.Known()
	works := a.Master == "" || a.Linked || a.Master != s.Address
	return a.Address == s.Role.Master && works && (related || mayBeRelated)
}

// isOnStream reports whether a position lies on a stream, however far that has got.
func isOnStream(p, stream lineage.Position) bool {
	stream.Offset = unknownEnd
	return lineage.Compare(lineage.Position{ID: p.ID, Offset: p.Offset}, stream) == lineage.Behind
}
