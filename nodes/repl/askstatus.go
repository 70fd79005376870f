package repl

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/base/logx"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	rules "kvorum/rules/repl"
)

// askTimeout is the time limit for each exchange with another server about its replication ID.
const askTimeout = time.Second

// answerTimeout is the deadline of the questions of a start. Only a process that has accepted the connection within askTimeout can use
// it up. That may be a busy original, whose silence would let its copy take its place.
const answerTimeout = 5 * time.Second

var errNoReplID = errors.New("it does not report its replication ID")

// closedError says that a server has accepted no connection.
type closedError struct{ error }

func (e closedError) Unwrap() error { return e.error }

var errProtected = closedError{errors.New("it is in protected mode")}

func isProtected(err error) bool {
	return client.IsReply(err) && strings.HasPrefix(err.Error(), "DENIED")
}

// askStatus returns a section of INFO of a master or a replica. It gives up when ctx ends.
func (r *Node) askStatus(ctx context.Context, host string, port int, section string) (s nodeinfo.Status, err error) {
	conn, err := r.Dial(ctx, host, port, askTimeout)
	if err != nil {
		return s, closedError{err}
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	r.cfgMu.RLock()
	cfg := r.replConfig()
	r.cfgMu.RUnlock()
	other := client.New(conn, askTimeout)
	wrongPassword := ""
	if auth := cfg.Auth(); auth != nil {
		_, err := other.Call(auth...)
		if isProtected(err) {
			return s, errProtected
		}
		if client.IsReply(err) { // a server that wants no password refuses AUTH, and answers INFO
			wrongPassword = err.Error() + ", "
		} else if err != nil {
			return s, err
		}
	}
	s, err = client.AskStatus(other.Do, section)
	if isProtected(err) {
		return s, errProtected
	}
	if client.IsReply(err) {
		return s, &client.ReplyError{Text: wrongPassword + err.Error()}
	}
	return s, err
}

// AskReplica implements driver.Node.
func (r *Node) AskReplica(name, host string, port int, report func(rules.ReplicaAnswered)) {
	go r.guard(func() {
		s, err := r.askStatus(context.Background(), host, port, "default")
		if err == nil && !s.Position.Known() {
			err = errNoReplID
		}
		answer := rules.ReplicaAnswered{
			Name: name, ID: s.Position.ID, End: s.Position.Offset, Linked: s.Link.Up, Loading: s.Persistence.Loading,
			Writable: s.Role == nodeinfo.Replica && !s.Link.ReadOnly, Self: s.RunID == r.opts.RunID,
		}
		if err != nil {
			answer.Reason, answer.Refused = logx.Reason(err), client.IsReply(err) || errors.Is(err, errNoReplID)
			answer.Closed = errors.As(err, new(closedError))
		}
		if answer.Linked || answer.Refused {
			answer.OtherMaster = r.otherMasterOf(client.Address(host, port))
		}
		report(answer)
	})
}

// otherMasterOf returns the address of the running master to which a replica is linked, "" if there is none. After a power loss the
// replica takes its link for up, too, but then its master's address is silent, or this server's, or that of an unrelated one.
func (r *Node) otherMasterOf(replica string) string {
	ctx, cancel := context.WithTimeout(context.Background(), answerTimeout)
	defer cancel()
	follower, err := r.askPeer(ctx, replica)
	if err != nil || !follower.Linked || r.listensAt(follower.Master) {
		return ""
	}

	master, err := r.askPeer(ctx, follower.Master)
	isSelf := slices.Contains(master.Runs, r.opts.RunID)
	hasSource := master.Master == "" || master.Linked
	switch {
	case client.IsReply(err): // a server runs there. If it is this one, the replica's next acknowledgement makes it reconnect
	case err != nil, isSelf, !hasSource, !master.Position.SameStream(follower.Position):
		return ""
	}
	return follower.Master
}

// IsMasterNode asks whether the server at an address is a certain cluster node, and a master. One that loads does not know its role yet.
func (r *Node) IsMasterNode(ctx context.Context, address, nodeID string) (bool, error) {
	a, err := r.askPeer(ctx, address)
	return a.Node == nodeID && a.Master == "" && !a.Loading, err
}

// askPeers asks all addresses at once, with one deadline, and returns the answers that have come.
func (r *Node) askPeers(ctx context.Context, addresses []string) []rules.Answer {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	answers := make([]rules.Answer, len(addresses))
	var asking sync.WaitGroup
	for i, address := range addresses {
		asking.Go(func() {
			r.guard(func() { answers[i], _ = r.askPeer(ctx, address) }) // an error counts as silence
		})
	}
	asking.Wait()
	return slices.DeleteFunc(answers, func(a rules.Answer) bool {
		return a.Address == "" || slices.Contains(a.Runs, r.opts.RunID) // an old address may lead to this server itself
	})
}

// askPeer asks the server at an address who it is. After an error the answer is the zero value.
func (r *Node) askPeer(ctx context.Context, address string) (rules.Answer, error) {
	a, _, err := r.examinePeer(ctx, address)
	return a, err
}

// examinePeer is askPeer, and also returns the INFO.
func (r *Node) examinePeer(ctx context.Context, address string) (a rules.Answer, s nodeinfo.Status, err error) {
	host, port := splitAddress(address)
	conn, err := r.Dial(ctx, host, port, askTimeout)
	if err != nil {
		return rules.Answer{}, s, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	other := client.New(conn, answerTimeout)
	if err := r.authenticate(other, false); err != nil {
		return rules.Answer{}, s, err
	}

	s, err = client.AskStatus(other.Do)
	a = rules.Answer{Address: address, Member: s.Group.MemberID, Position: s.Position, Loading: s.Persistence.Loading}
	if s.IsReplica() {
		a.Master, a.Linked = client.Address(s.Link.Host, s.Link.Port), s.Link.Up
	}
	reply, _ := other.Do("REPLCONF", "capa", rules.CapaIdentity) // without a reply INFO counts
	if !a.Complete("+"+string(reply.Str)) && !s.HasRole() {
		return rules.Answer{}, s, cmp.Or(err, errNoReplID)
	}

	if a.Master != "" {
		host, port := splitAddress(a.Master)
		a.Master, a.MasterIsElsewhere = client.Address(host, port), r.isElsewhere(host, port)
	}
	return a, s, nil
}
