package repl

import (
	"context"
	"errors"
	"time"

	"kvorum/base/lineage"
	"kvorum/base/logx"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	rules "kvorum/rules/repl"
)

// askTimeout is the time limit for each exchange with another server about its history.
const askTimeout = time.Second

var errNoHistory = errors.New("it does not report its replication ID")

// askStatus returns a section of INFO of a master or a replica. It gives up when ctx ends.
func (r *Node) askStatus(ctx context.Context, host string, port int, section string) (s nodeinfo.Status, err error) {
	conn, err := r.Dial(ctx, host, port, askTimeout)
	if err != nil {
		return s, err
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
		if client.IsReply(err) { // a server that wants no password refuses AUTH, and answers INFO
			wrongPassword = err.Error() + ", "
		} else if err != nil {
			return s, err
		}
	}
	s, err = client.AskStatus(other.Do, section)
	if client.IsReply(err) {
		return s, &client.ReplyError{Text: wrongPassword + err.Error()}
	}
	return s, err
}

// AskReplica implements driver.Node.
func (r *Node) AskReplica(name, host string, port int, told func(rules.Told)) {
	go r.guard(func() {
		s, err := r.askStatus(context.Background(), host, port, "default")
		if err == nil && !s.Position.Known() {
			err = errNoHistory
		}
		answer := rules.Told{
			Name: name, ID: s.Position.ID, End: s.Position.Offset, Linked: s.Link.Up, Loading: s.Persistence.Loading,
			Writable: s.Role == nodeinfo.Replica && !s.Link.ReadOnly,
		}
		if err != nil {
			answer.Reason, answer.Refused = logx.Reason(err), client.IsReply(err) || errors.Is(err, errNoHistory)
		}
		told(answer)
	})
}

// hasSucceeded reports whether a server is or follows a new master that has continued this server's stream, and has all that the record
// knows of it; false if it does not tell.
func (r *Node) hasSucceeded(host string, port int, last lineage.Position) bool {
	other, err := r.Connect(context.Background(), host, port, askTimeout, false)
	if err != nil {
		return false
	}
	defer other.Close()
	s, _ := client.AskStatus(other.Do, "replication") // after an error it has no role
	if s.Role != nodeinfo.Master && !s.Link.Up {
		return false
	}
	reply, _ := other.Do("REPLCONF", "capa", rules.CapaIdentity) // without a reply INFO counts
	if p, ok := rules.IntroducedPosition("+" + string(reply.Str)); ok {
		s.Position = p
	}
	reach, continues := s.Position.Reach(last.ID)
	return continues && s.Position.ID != last.ID && reach >= last.Offset
}
