package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"kvorum/admin/wire"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
)

// session is a cluster as its nodes describe it.
type session struct {
	Options
	source             Import           // what an import was asked to do
	monitored          *monitoredTarget // where it goes; nil for a cluster
	nodes              []*node
	connsMu            sync.Mutex // held to use the connections of nodes while slots move
	repair             bool       // check repairs what it finds
	misplaced          misplaced
	unreachableNodes   []*node         // nodes that cannot be reached, as the first node describes them
	standbys           []*node         // in neither list, before includeStandbys
	unreachableMasters int             // number of masters in unreachableNodes
	problems           []string        // what check has found
	foreseen           changes         // what the operation is to do to slots
	lossy              bool            // a target may have lost keys
	epochShared        bool            // shareEpoch has waited already
	ctx                context.Context // ends when somebody interrupts the operation
}

// errFailed ends a command whose message has been printed.
var errFailed = errors.New("failed")

// usageError is a mistake in what the user has asked for. It goes to standard error, as in redis-cli.
type usageError string

func (e usageError) Error() string { return string(e) }

// invalidAddress is what redis-cli says about a wrong address.
const invalidAddress = usageError("Invalid arguments: you need to pass either a valid address (ie. 120.0.0.1:7000) or space separated IP and port (ie. 120.0.0.1 7000)")

// parseAddress reads HOST:PORT. A bus port behind @ is ignored.
func parseAddress(address string) (*node, error) {
	address, _, _ = strings.Cut(address, "@")
	colon := strings.LastIndexByte(address, ':')
	if colon < 0 {
		return nil, invalidAddress
	}
	host, port := address[:colon], address[colon+1:]
	number, err := strconv.Atoi(port)
	if err != nil || number < 1 || number > 65535 || host == "" {
		return nil, invalidAddress
	}
	n := &node{}
	n.Host, n.Port = host, number
	return n, nil
}

// report prints an error in the way that redis-cli does: what nodes say goes to standard output, mistakes of
// the command line and failed connections to standard error.
func (s *session) report(err error) {
	var usage usageError
	text := markFailures(err.Error(), err)
	switch {
	case errors.Is(err, errFailed):
	case errors.As(err, &usage):
		if !strings.HasPrefix(text, "***") {
			text = errorMark + text
		}
		fmt.Fprintln(s.Err, text)
	case client.IsReply(err), strings.HasPrefix(text, errorMark), strings.HasPrefix(text, "***"):
		s.bad("%s\n", text)
	default:
		fmt.Fprintln(s.Err, text)
	}
}

// errorMark begins the lines in which redis-cli gives its verdict.
const errorMark = "[ERR] "

// markFailures puts errorMark before each line of text that begins with a wire.Failure among the causes of err.
func markFailures(text string, err error) string {
	switch e := err.(type) {
	case *wire.Failure:
		return strings.Replace("\n"+text, "\n"+e.Error(), "\n"+errorMark+e.Error(), 1)[1:]
	case interface{ Unwrap() error }:
		return markFailures(text, e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, cause := range e.Unwrap() {
			text = markFailures(text, cause)
		}
	}
	return text
}

// open connects to a node and to all others that this one knows. Connections to other nodes end before.
func (s *session) open(first *node) error {
	for _, n := range s.nodes {
		if n != first {
			n.close()
		}
	}
	if first.conn == nil {
		if err := first.connect(&s.Options); err != nil {
			return err
		}
	}
	if err := first.checkIsCluster(); err != nil {
		return err
	}
	others, err := first.load()
	if err == nil {
		others, err = s.setStandbysAside(first, others)
	}
	if err != nil {
		return err
	}
	friends := make([]*node, len(others))
	for i := range others {
		friends[i] = &node{Node: others[i]}
	}
	errs := topology.AskAll(friends, func(n *node) error {
		if n.Host == "" || n.Port == 0 || n.Is("noaddr") {
			return errFailed
		}
		if err := n.connect(&s.Options); err != nil {
			return err
		}
		_, err := n.load()
		return err
	})
	s.nodes, s.unreachableNodes, s.unreachableMasters, s.problems = []*node{first}, nil, 0, nil
	for i, n := range friends {
		if errs[i] == nil && !others[i].Is("fail") {
			s.nodes = append(s.nodes, n)
			continue
		}
		n.close()
		s.unreachableNodes = append(s.unreachableNodes, &node{Node: others[i], repliedWithError: client.IsReply(errs[i])})
		if errs[i] != nil {
			s.report(errs[i])
		}
		if !others[i].IsReplica() {
			s.unreachableMasters++
		}
	}
	err = s.leaveFirstStandby()
	s.countReplicas()
	return err
}

func (s *session) countReplicas() {
	for _, n := range s.nodes {
		n.replicas = 0
	}
	for _, n := range s.nodes {
		if n.MasterID == "" {
			continue
		}
		if m := s.byID(n.MasterID); m != nil {
			m.replicas++
		} else {
			s.warn("*** WARNING: %s claims to be slave of unknown node ID %s.\n", n.address(), n.MasterID)
		}
	}
}

func (s *session) close() {
	for _, n := range s.nodes {
		n.close()
	}
}

// byID returns the reachable node with an ID, or nil.
func (s *session) byID(id string) *node { return withID(s.nodes, id) }

func withID(nodes []*node, id string) *node {
	at := slices.IndexFunc(nodes, func(n *node) bool { return n.ID == strings.ToLower(id) })
	if at < 0 {
		return nil
	}
	return nodes[at]
}

// masters returns the nodes that are neither replicas nor standbys.
func (s *session) masters() []*node {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return n.IsReplica() || n.isStandby() })
}

// tables returns CLUSTER NODES of all nodes. ok is false if one of them does not answer.
func (s *session) tables() (tables []nodetable.Table, ok bool) {
	tables = make([]nodetable.Table, len(s.nodes))
	errs := topology.AskAll(s.nodes, func(n *node) (err error) {
		tables[slices.Index(s.nodes, n)], err = n.view()
		return err
	})
	return tables, errors.Join(errs...) == nil
}

// agree reports whether all nodes say the same about who serves which slots. The manager waits for less than topology.Settled on purpose:
// it also works on a cluster with unassigned slots, and does not wait for a replica's full resync, which may take hours.
func (s *session) agree() bool {
	tables, ok := s.tables()
	return ok && nodetable.AgreeOnSlots(tables) == nil
}

// openFrom opens the cluster of the node at an address.
func (s *session) openFrom(address string) error {
	first, err := parseAddress(address)
	if err != nil {
		return err
	}
	if err := s.open(first); err != nil || !s.Resume || s.DryRun || s.repair { // a repair finishes them anyway
		return err
	}
	return s.finishMoves()
}

// openAgreed does what openFrom does for a command that needs nodes which agree about the slots.
func (s *session) openAgreed(address string) error {
	if err := s.openFrom(address); err != nil {
		return err
	}
	return s.awaitAgreement()
}
