package manager

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"

	"kvorum/client"
	"kvorum/client/topology/nodetable"
)

// session is a cluster as its nodes describe it.
type session struct {
	console
	*options
	nodes       []*node
	telling     sync.Mutex      // held to use the connections of nodes while slots move
	repair      bool            // check repairs what it finds
	lost        []*node         // nodes that cannot be reached, as the first node describes them
	unreachable int             // number of masters in lost
	problems    []string        // what check has found
	foreseen    []Change        // what a dry run would have done to slots
	covers      bool            // fix covers slots without a question: the user has accepted its dry run
	epochShared bool            // shareEpoch has waited already
	stop        <-chan struct{} // channel whose closing has the effect of Ctrl-C on moving slots; may be nil
	interrupted func() error    // returns an error when somebody has interrupted create or Run; nil outside of them
}

// errFailed ends a command whose message has been printed.
var errFailed = errors.New("failed")

// invalidAddress is what redis-cli says about a wrong address.
const invalidAddress = usageError("[ERR] Invalid arguments: you need to pass either a valid address (ie. 120.0.0.1:7000) or space separated IP and port (ie. 120.0.0.1 7000)")

// parseAddress reads HOST:PORT, or HOST and PORT as two words. A bus port behind @ is ignored.
func parseAddress(words ...string) (*node, error) {
	host, port := words[0], ""
	if len(words) > 1 {
		port = words[1]
	} else {
		address, _, _ := strings.Cut(words[0], "@")
		colon := strings.LastIndexByte(address, ':')
		if colon < 0 {
			return nil, invalidAddress
		}
		host, port = address[:colon], address[colon+1:]
	}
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
	switch {
	case errors.Is(err, errFailed):
	case errors.As(err, &usage):
		fmt.Fprintln(s.errOut, err)
	case client.IsReply(err), strings.HasPrefix(err.Error(), "[ERR]"), strings.HasPrefix(err.Error(), "***"):
		s.bad("%s\n", err)
	default:
		fmt.Fprintln(s.errOut, err)
	}
}

// open connects to a node and to all others that this one knows. Connections to other nodes end before.
func (s *session) open(first *node) error {
	for _, n := range s.nodes {
		if n != first {
			n.close()
		}
	}
	if first.conn == nil {
		if err := first.connect(s.options); err != nil {
			return err
		}
	}
	if err := first.checkIsCluster(); err != nil {
		return err
	}
	others, err := first.load()
	if err != nil {
		return err
	}
	friends := make([]*node, len(others))
	for i := range others {
		friends[i] = &node{Node: others[i]}
	}
	errs := each(friends, func(n *node) error {
		if n.Host == "" || n.Port == 0 || n.Is("noaddr") {
			return errFailed
		}
		if err := n.connect(s.options); err != nil {
			return err
		}
		_, err := n.load()
		return err
	})
	s.nodes, s.lost, s.unreachable, s.problems = []*node{first}, nil, 0, nil
	for i, n := range friends {
		if errs[i] == nil && !others[i].Is("fail") {
			s.nodes = append(s.nodes, n)
			continue
		}
		n.close()
		s.lost = append(s.lost, &node{Node: others[i]})
		if errs[i] != nil {
			s.report(errs[i])
		}
		if !others[i].IsReplica() {
			s.unreachable++
		}
	}
	s.countReplicas()
	return nil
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

// masters returns the nodes that are no replicas.
func (s *session) masters() []*node {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return n.IsReplica() })
}

// agree reports whether all nodes say the same about who serves which slots.
func (s *session) agree() bool {
	signatures := make([]string, len(s.nodes))
	byNode := map[*node]int{}
	for i, n := range s.nodes {
		byNode[n] = i
	}
	errs := each(s.nodes, func(n *node) error {
		lines, err := n.view()
		signatures[byNode[n]] = nodetable.Signature(lines)
		return err
	})
	for i := range signatures {
		if errs[i] != nil || signatures[i] != signatures[0] {
			return false
		}
	}
	return true
}

// subcommand is a row of the table of commands.
type subcommand struct {
	name    string
	arity   int // number of arguments; negative: at least as many
	run     func(s *session, words []string) error
	args    string
	options string
}

// openFrom opens the cluster of the node that the words name.
func (s *session) openFrom(words ...string) error {
	first, err := parseAddress(words...)
	if err != nil {
		return err
	}
	if err := s.open(first); err != nil || !s.resume || s.dryRun {
		return err
	}
	return s.finishMoves()
}

// openAgreed does what openFrom does for a command that needs nodes which agree about the slots.
func (s *session) openAgreed(words ...string) error {
	if err := s.openFrom(words...); err != nil {
		return err
	}
	return s.awaitAgreement()
}

// Main is the program kvorum cluster. args may have the form of redis-cli, with --cluster before the command
// and --cluster- before its options, or that of redis-trib. It returns the exit status.
func Main(args []string, in io.Reader, out, errOut io.Writer) int {
	if len(args) == 1 && (args[0] == "--help" || args[0] == "-h") {
		fmt.Fprint(out, Page().Help("All options: kvorum help cluster"))
		return 0
	}
	name, words, o, err := parse(args)
	s := &session{console: newConsole(in, out, errOut), options: o}
	if err == nil && o.ask {
		o.password, err = s.askPassword("Please input password: ")
		o.login = true
	}
	if err == nil {
		err = s.run(name, words)
	}
	s.close()
	if err != nil {
		s.report(err)
		return 1
	}
	return 0
}

func (s *session) run(name string, words []string) error {
	if name == "" {
		return usageError(helpText())
	}
	for _, c := range commands() {
		if c.name != name {
			continue
		}
		if c.arity >= 0 && len(words) != c.arity || len(words) < -c.arity {
			return usageError("[ERR] Wrong number of arguments for specified --cluster sub command")
		}
		return c.run(s, words)
	}
	return usageError("Unknown --cluster subcommand")
}
