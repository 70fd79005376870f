package replcmd

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/ascii"
	"kvorum/base/num"
	"kvorum/base/quote"
	"kvorum/command"
	"kvorum/resp"
	"kvorum/rules/repl"
)

var replconfSpec = &command.Spec{
	Name: "replconf", Since: "3.0.0", Group: "server", Complexity: "O(1)",
	Summary: "Exchanges replication settings and acknowledgments between a replica and its master.",
	Arity:   -1, Flags: command.Admin | command.NoScript | command.Loading | command.Stale | command.AllowBusy,
	SysCmd: true, Categories: command.CatAdmin, Heartbeat: true,
	Handler: replconf,
}

// ipMax is one more than the longest address that a replica may announce.
const ipMax = 256

// replconf reads pairs of an option and its value. ACK and GETACK end the request without a reply:
// they are sent in the stream of replication or along with it.
func replconf(c *command.Ctx) {
	if len(c.Args)%2 == 0 {
		c.Err(command.ErrSyntax)
		return
	}
	if memberRequest(c) || inheritedRequest(c) {
		return
	}
	r := &c.Sess.Replica
	introduce := slices.ContainsFunc(c.Args, func(word []byte) bool { return string(word) == repl.CapaIdentity })
	for i := 1; i < len(c.Args); i += 2 {
		value := c.Args[i+1]
		switch {
		case c.Is(i, "listening-port"):
			port, ok := c.Int(i + 1)
			if !ok {
				return
			}
			r.Port = int(port)
		case c.Is(i, "ip-address"):
			if len(value) >= ipMax {
				c.Err(fmt.Sprintf("-ERR REPLCONF ip-address provided by replica instance is too long: %d bytes", len(value)))
				return
			}
			r.IP = string(value)
		case c.Is(i, "capa"):
			noteCapability(r, value)
		case c.Is(i, "ack"):
			acknowledge(c, i)
			return
		case c.Is(i, "getack"):
			noteAckRequest(c.Sess, value)
			return
		case c.Is(i, "expect-backup") && c.Is(i+1, "yes"):
			c.Host.Repl.ExpectBackup()
		case c.Is(i, "rdb-only"):
			on, ok := c.Int(i + 1)
			if !ok {
				return
			}
			if on < 0 || on > 1 {
				c.Err(errLocalRange)
				return
			}
			r.RDBOnly = on == 1
		case c.Is(i, "rdb-filter-only"):
			if !filter(c, string(value)) {
				return
			}
		default:
			if c.Is(i, "version") { // Valkey 8 sends this word; the error reply is that of Redis 7.2, which does its replicas no harm
				first, _, _ := strings.Cut(string(value), ".")
				r.Valkey, _ = strconv.Atoi(first) // 0 if it is no number
				if introduce {
					continue
				}
			}
			c.Err("-ERR Unrecognized REPLCONF option: " + string(c.Args[i]))
			return
		}
	}
	if introduce {
		r.Identifies = true
		c.W.Simple(c.Host.Repl.Introduction())
		return
	}
	c.W.OK()
}

// noteCapability notes a value of the option CAPA. It ignores unknown ones.
func noteCapability(r *command.ReplicaInfo, value []byte) {
	r.EOF = r.EOF || ascii.EqualFold(value, "eof")
	r.PSYNC2 = r.PSYNC2 || ascii.EqualFold(value, "psync2")
	r.Kvorum = r.Kvorum || ascii.EqualFold(value, "kvorum")
	r.Ungrouped = r.Ungrouped || ascii.EqualFold(value, repl.CapaUngrouped)
	r.Observer = r.Observer || ascii.EqualFold(value, repl.CapaObserver)
	r.Standby = r.Standby || ascii.EqualFold(value, repl.CapaStandby)
	r.Urgent = r.Urgent || ascii.EqualFold(value, repl.CapaUrgent)
	if offer, ok := strings.CutPrefix(string(value), repl.CapaOffer); ok {
		r.Offer = &offer
	}
}

// noteAckRequest handles GETACK, which only a master may send.
func noteAckRequest(s *command.Session, argument []byte) {
	if s.Flags&command.MasterLink == 0 {
		return
	}
	s.Flags |= command.AckAsked
	if string(argument) == repl.AckAfterFsync {
		s.Flags |= command.FsyncAsked
	}
}

// acknowledge notes how far a replica has applied the stream. Values that are no numbers are
// ignored, and there is never a reply.
func acknowledge(c *command.Ctx, i int) {
	if c.Sess.Flags&command.Replica == 0 {
		return
	}
	offset, ok := num.ParseInt64(c.Args[i+1])
	if !ok {
		return
	}
	synced := int64(-1)
	if i+3 < len(c.Args) && c.Is(i+2, "fack") {
		if n, ok := num.ParseInt64(c.Args[i+3]); ok {
			synced = n
		}
	}
	if i+3 < len(c.Args) && (c.Is(i+2, "point") || c.Is(i+2, "overdue")) {
		if ageMs, ok := num.ParseInt64(c.Args[i+3]); ok {
			c.Host.Repl.BackupAck(c.Sess, ageMs, c.Is(i+2, "overdue"))
		}
	}
	c.Host.Repl.ReplicaAck(c.Sess, offset, synced)
}

// filter reads which parts of a snapshot a replica wants; it returns false after the error reply.
func filter(c *command.Ctx, list string) bool {
	r := &c.Sess.Replica
	r.Filtered, r.Functions = true, false
	words, ok := quote.Words(list)
	if !ok {
		c.Err("-ERR Missing rdb-filter-only values")
		return false
	}
	for _, word := range words {
		if !ascii.EqualFold(word, "functions") {
			c.Err("-ERR Unsupported rdb-filter-only option: " + word)
			return false
		}
		r.Functions = true
	}
	return true
}

// inheritedRequest handles REPLCONF INHERITED id, the question of a master that has yielded, and reports whether the request is that.
//
// COMPAT: serving-state: this option is kvorum's own.
func inheritedRequest(c *command.Ctx) bool {
	if len(c.Args) != 3 || !c.Is(1, "inherited") || c.Sess.Peer == nil {
		return false
	}
	host, id := c.Host, string(c.Args[2])
	c.Sess.Task = waiting(func(w *resp.Writer) { w.Int(host.Repl.Inherited(id)) })
	return true
}
