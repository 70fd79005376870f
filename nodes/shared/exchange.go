package shared

// An exchange has a client connection of its own, made as the replication link is (bind-source-addr, tls-replication):
//
//	[SHARED DIGEST]  AUTH  SHARED DIGEST node  [SHARED DUMP]  [SHARED MERGE payload [FROM id]]
//
// The first request goes only to a peer that is not known to have the command. Redis refuses it as unknown at once, and Valkey 9 after
// AUTH. Both do so before they look at permissions, so the command leaves nothing in their ACL LOG.

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"kvorum/client"
	rules "kvorum/rules/shared"
)

const (
	answerMax = 5 * time.Second // for the connection, and then for each reply
	callMax   = time.Minute
	probeMax  = 700 * time.Millisecond // for which SHARED STATUS PROBE waits for former peers

	startWaitMax   = 5 * time.Second
	startLingerMax = time.Second // how long a start waits for the other peers when one has answered
	startCallsMax  = 32          // at a time
)

// call carries out a call of a machine. If the node has been reset meanwhile, the call has no effect.
func (n *Node) call(ctx context.Context, m *rules.Machine, call rules.Call) {
	ctx, cancel := context.WithTimeout(ctx, callMax)
	defer cancel()
	theirs, err := n.exchange(ctx, m, call, false)
	n.lock()
	defer n.mu.Unlock()
	if call.Hasty && errors.Is(err, rules.ErrUnreachable) && ctx.Err() != nil { // the peer may only be slow
		return
	}
	m.Done(n.nowMs(), call, theirs, err)
	switch {
	case err == nil:
		delete(n.logged, call.Address)
	case errors.Is(err, rules.ErrUnreachable), errors.Is(err, rules.ErrNotYet), call.Relation == rules.Former, client.IsReply(err, "ERR "+errStranger.Error()):
		// Replication and the cluster log what is down, and a new node knows the others in a moment.
	case n.logged[call.Address] != err.Error():
		n.noteLogged(call.Address, err)
		n.o.Log.Warningf("Can't exchange shared entries with %s: %s", call.Address, err)
	}
}

// noteLogged remembers the failure that is logged about an address, and forgets those of addresses that are no peers any more. mu is held.
func (n *Node) noteLogged(address string, err error) {
	kept := make(map[string]string, len(n.logged)+1)
	for _, p := range n.machine.Peers() {
		if failure, ok := n.logged[p.Address]; ok {
			kept[p.Address] = failure
		}
	}
	kept[address] = err.Error()
	n.logged = kept
}

// probeFormer looks at all former peers now, so that no change is made before a separate one is noticed.
func (n *Node) probeFormer() {
	n.lock()
	if !n.machine.Set().Empty() {
		n.relink()
	}
	m, former := n.machine, n.former()
	n.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), probeMax)
	defer cancel()
	var calls sync.WaitGroup
	for _, address := range former {
		calls.Go(func() { n.o.Guard(func() { n.call(ctx, m, rules.Call{Address: address, Hasty: true}) }) })
	}
	calls.Wait()
}

// catchUp fetches the entries of all peers at once, the former ones included: after a failover, a returning master has no others.
func (n *Node) catchUp(stop <-chan struct{}, peers []rules.Peer) {
	ctx, cancel := context.WithTimeout(context.Background(), startWaitMax)
	defer cancel()
	results, semaphore := make(chan error, len(peers)), make(chan struct{}, startCallsMax)
	m := n.machine // nothing resets the node before it listens
	for _, p := range peers {
		go n.o.Guard(func() {
			semaphore <- struct{}{}
			_, err := n.exchange(ctx, m, rules.Call{Address: p.Address, Relation: p.Relation}, true)
			<-semaphore
			if err != nil {
				err = fmt.Errorf("%s: %w", p.Address, err)
			}
			results <- err
		})
	}
	answered := false
	var failure error
	for left := len(peers); left > 0; {
		select {
		case <-stop:
			stop = nil
			cancel()
		case err := <-results:
			left--
			if err != nil {
				failure = err
			} else if !answered {
				answered = true
				defer time.AfterFunc(startLingerMax, cancel).Stop()
			}
		}
	}
	if !answered && failure != nil {
		n.o.Log.Noticef("No peer has confirmed the shared entries (%s): starting with those of the file", failure)
	}
}

// exchange talks to one peer, and returns its summary with the digest of a set that it has afterwards. atStart only fetches.
func (n *Node) exchange(ctx context.Context, m *rules.Machine, call rules.Call, atStart bool) (theirs rules.Summary, err error) {
	c, err := n.dial(ctx, call.Address)
	if err != nil {
		return theirs, classify(err)
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	theirs, err = n.askSummary(c, call.Supported)
	if call.Relation == rules.Former && !atStart {
		return n.probed(c, call.Address, theirs, err)
	}
	if err != nil {
		return theirs, classify(err)
	}
	n.lock()
	if m == n.machine {
		n.relink() // the peer may have been detached while it was dialed
	}
	plan, err := m.Plan(call.Address, theirs)
	if plan.Rename && m == n.machine {
		m.Rename(newID())
		n.publish()
	}
	n.mu.Unlock()
	if plan.Fetch {
		theirs.Digest, theirs.Branch, err = n.fetch(c, m, plan, call.Relation)
	}
	if err != nil || !plan.Send || atStart {
		return theirs, err
	}
	n.lock()
	ours, digest, send := m.Set(), m.Summary().Digest, m == n.machine && m.MaySend(call, theirs)
	n.mu.Unlock()
	if !send {
		return theirs, nil
	}
	request := []string{"SHARED", "MERGE", ours.Text()}
	if cluster := n.o.Host.Cluster; cluster != nil {
		request = append(request, "FROM", cluster.Self().ID.String())
	}
	if _, err := c.Call(request...); err != nil {
		return theirs, classify(err)
	}
	theirs, err = n.summary(c) // a peer on another branch has not taken all
	theirs.Digest = digest
	return theirs, classify(err)
}

// probed completes the summary of a former peer that has refused SHARED DIGEST. HELLO needs no permission, and Redis has it, too.
func (n *Node) probed(c *client.Conn, address string, theirs rules.Summary, err error) (rules.Summary, error) {
	if !client.IsReply(err) {
		return theirs, classify(err)
	}
	for _, login := range n.logins() {
		if _, err := c.Call(login...); err == nil {
			break
		}
	}
	hello, _ := c.Call("HELLO") // a server that refuses this, too, is running all the same
	n.lock()
	defer n.mu.Unlock()
	if client.Fields(hello)["role"] == "replica" {
		theirs.Role = rules.IsReplica
	}
	if slices.Contains(n.links.online, address) {
		theirs.Role = rules.IsConnecting // it is linked, but no peer
	}
	return theirs, classify(err)
}

func (n *Node) dial(ctx context.Context, address string) (*client.Conn, error) {
	host, portText, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	port, err := strconv.Atoi(portText)
	if err != nil {
		return nil, err
	}
	conn, err := n.o.Repl.Dial(ctx, host, port, answerMax)
	if err != nil {
		return nil, err
	}
	return client.New(conn, answerMax), nil
}

func (n *Node) summary(c *client.Conn) (rules.Summary, error) {
	v, err := c.Call("SHARED", "DIGEST", n.published.Load().summary.Node)
	f := client.Fields(v)
	return rules.Summary{
		Set: f["set"], Branch: f["branch"], Digest: f["digest"], Node: f["node"],
		Role: rules.Role(f["role"]), ReplID: f["replid"], Remembers: f.Number("known") > 0, Twin: f.Number("known") > 1,
	}, err
}

// askSummary authenticates and asks for the peer's summary.
func (n *Node) askSummary(c *client.Conn, supported bool) (rules.Summary, error) {
	if !supported {
		if _, err := n.summary(c); err != nil && !client.IsReply(err, "NOAUTH", "NOPERM") {
			return rules.Summary{}, err
		}
	}
	var refusal error
	for _, login := range n.logins() {
		_, err := c.Call(login...)
		if err == nil {
			break
		}
		if !client.IsReply(err) {
			return rules.Summary{}, err
		}
		refusal = err // a server that requires no password refuses AUTH too, and answers the next request
	}
	theirs, err := n.summary(c)
	if refusal != nil && client.IsReply(err, "NOAUTH") {
		err = refusal
	}
	return theirs, err
}

// logins returns the AUTH requests to try: that of replication, and then requirepass. A new node may know no other password before it
// has the shared users.
func (n *Node) logins() (list [][]string) {
	n.o.ConfigMu.RLock()
	defer n.o.ConfigMu.RUnlock()
	cfg := n.o.Config
	user, password, own := cfg.String(rules.MasterUser), cfg.String(rules.MasterAuth), cfg.String("requirepass")
	if password != "" {
		list = append(list, client.Login(user, password))
	}
	if own != "" && (own != password || user != "") {
		list = append(list, client.Login("", own))
	}
	return list
}

// fetch takes the peer's set, and returns its digest and its branch.
func (n *Node) fetch(c *client.Conn, m *rules.Machine, plan rules.Plan, from rules.Relation) (digest, branch string, err error) {
	v, err := c.Call("SHARED", "DUMP")
	if err != nil {
		return "", "", classify(err)
	}
	set, err := rules.Parse(string(v.Str))
	if err != nil {
		return "", "", fmt.Errorf("invalid payload: %w", err)
	}
	n.lock()
	defer n.mu.Unlock()
	way, err := m.WayNow(plan)
	if m == n.machine && err == nil {
		if way == rules.Replace {
			m.Rename(newID())
		}
		err = n.take(set, way, from == rules.Former)
		n.publish()
	}
	return set.Digest(), set.Branch(), err
}

// classify turns the error of a connection or a request into one that the machine knows.
func classify(err error) error {
	switch {
	case err == nil:
		return nil
	case client.IsReply(err, "ERR unknown command"):
		return rules.ErrUnsupported
	case client.IsReply(err, "NOAUTH", "WRONGPASS"):
		return fmt.Errorf("%w (check masterauth and masteruser)", err)
	case client.IsReply(err, "NOPERM"):
		return fmt.Errorf("%w (the replication user needs +shared)", err)
	case client.IsReply(err):
		return err
	}
	return fmt.Errorf("%w: %s", rules.ErrUnreachable, client.Reason(err))
}
