package repl

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"time"

	"kvorum/base/logx"
	"kvorum/client"
	rules "kvorum/rules/repl"
)

// askTimeout is the time limit for each exchange with another server about its history.
const askTimeout = time.Second

// standing is what a server says about its data in INFO.
type standing struct {
	id, id2 string // IDs of its history, and of the one that this history continues
	end     int64  // offset up to which it has the stream
	id2To   int64  // offset behind the part that both histories have
	linked  bool   // the server is a replica, and takes the link to its master for up
}

var errNoHistory = errors.New("it does not report its replication ID")

// askStanding asks a master or a replica about its data. It gives up when ctx ends.
func (r *Node) askStanding(ctx context.Context, host string, port int) (s standing, err error) {
	info, err := r.askInfo(ctx, host, port, "replication")
	if err != nil {
		return s, err
	}
	return parseStanding(info)
}

// askInfo returns a section of INFO of a master or a replica. It gives up when ctx ends.
func (r *Node) askInfo(ctx context.Context, host string, port int, section string) (client.Info, error) {
	conn, err := r.Dial(ctx, host, port, askTimeout)
	if err != nil {
		return nil, err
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
			return nil, err
		}
	}
	info, err := client.AskInfo(other.Do, section)
	if client.IsReply(err) {
		return nil, &client.ReplyError{Text: wrongPassword + err.Error()}
	}
	return info, err
}

func parseStanding(info client.Info) (s standing, err error) {
	number := func(name string) int64 {
		n, bad := strconv.ParseInt(cmp.Or(info[name], "0"), 10, 64)
		err = errors.Join(err, bad)
		return n
	}
	s = standing{id: info["master_replid"], id2: info["master_replid2"], linked: info["master_link_status"] == "up"}
	s.end, s.id2To = number("master_repl_offset"), number("second_repl_offset")
	if s.id == "" || s.id2 == "" {
		err = errNoHistory
	}
	return s, err
}

// AskReplica implements driver.Node.
func (r *Node) AskReplica(name, host string, port int, told func(rules.Told)) {
	go r.guard(func() {
		s, err := r.askStanding(context.Background(), host, port)
		answer := rules.Told{Name: name, ID: s.id, End: s.end, Linked: s.linked}
		if err != nil {
			answer.Reason, answer.Refused = logx.Reason(err), client.IsReply(err) || errors.Is(err, errNoHistory)
		}
		told(answer)
	})
}

// adviseLogin tells the operator once if a master that wants a password could not log in at replicas that want one, too.
// After a failure of its machine it would be too late. The driver's goroutine calls it when there are replicas.
func (r *Node) adviseLogin() {
	if r.advised {
		return
	}
	r.advised = true
	r.cfgMu.RLock()
	lacks := r.cfg.Bool("appendonly") && r.cfg.String("requirepass") != "" && r.cfg.String("masterauth") == "" && r.groupPassword() == ""
	r.cfgMu.RUnlock()
	if lacks {
		r.log.Noticef("This master has no masterauth. After a power loss, it can recover the missing tail of its AOF only from replicas that " +
			"require no password. Set masterauth to the password of the replicas.")
	}
}
