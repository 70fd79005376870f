package conncmd

import (
	"strconv"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/pubsub"
)

// ClientLine returns the line of CLIENT LIST for a session, without a line end. now is the wall
// time in milliseconds, buffers the memory of the connection's buffers in bytes. On the loop that
// owns the session.
func ClientLine(s *command.Session, now int64, buffers int) string {
	var f clientFacts
	f.take(s, buffers)
	return string(f.append(nil, now))
}

// clientFacts is what the line of a client tells. It is filled in on the client's loop, which has
// other clients to serve; the text of the line is made elsewhere.
type clientFacts struct {
	id             uint64
	peer           command.Peer // RemoteAddr only
	local          string
	fd             int
	name           string
	created        int64
	seen           int64
	flags          string
	db             int
	subs           [3]int // channels, patterns, shard channels
	queued         int
	watched        int // number of keys
	queuedBytes    int
	in, free       int
	args           int
	out, chunks    int
	capacity, peak int32 // size in bytes of the reply buffer, and of the longest replies lately
	memory         int
	cmd            *command.Spec
	user           string
	redir          int64
	proto          uint8
	lib, version   string
	received, sent uint64 // bytes since the client has connected
	commands       uint64 // commands of the client that are done
}

// ClientBytes is the memory of a client in bytes, besides its buffers: session, parser, connection,
// place in the tables of its loop.
const ClientBytes = 768

// take fills in the facts about a session. buffers is the memory of its connection's buffers in
// bytes. Clients of one loop share the buffers for input that is read and answered at once. So only
// kept input counts (argv-mem: complete arguments of an incomplete request, qbuf: the rest,
// qbuf-free: free space behind it), and output that the socket did not take (oll, omem). The caller
// is on the session's loop.
//
// COMPAT: client-buffers: the size of the reply buffer is computed; there is no such buffer.
func (f *clientFacts) take(s *command.Session, buffers int) {
	*f = clientFacts{
		capacity: s.ReplyCapacity, peak: s.ReplyPeak,
		id: s.ID, peer: s.Peer, fd: -1, name: s.Name, created: s.Created, seen: s.LastSeen,
		flags: flagLetters(s), db: s.DB.Index(), queued: -1, memory: ClientBytes + buffers + s.Bytes(),
		cmd: s.LastCmd, user: s.User.Name(), redir: redirect(s), proto: max(s.Proto, 2), lib: s.LibName, version: s.LibVer,
		received: s.NetIn, sent: s.NetOut, commands: s.Commands,
	}
	if s.Unfinished != nil && f.commands > 0 {
		f.commands-- // the newest command still waits or runs
	}
	if p := s.Peer; p != nil {
		f.local, f.fd, f.in, f.free = p.LocalAddr(), p.FD(), p.InputBuffered(), p.InputFree()
		f.out, f.chunks = p.PendingOut(), p.PendingChunks()
		f.args = min(s.Parser.Checked(), f.in)
		f.in -= f.args
	}
	if s.Txn != nil {
		f.queued, f.queuedBytes = len(s.Txn.Queue), s.Txn.Bytes
	}
	if s.Watcher != nil {
		f.watched = s.Watcher.Len()
	}
	if s.Sub != nil {
		f.subs = [3]int{s.Sub.Count(pubsub.Channel), s.Sub.Count(pubsub.Pattern), s.Sub.Count(pubsub.Shard)}
	}
}

// request is the size of the running request of the client that asks: its bytes (qbuf), and its
// arguments (argv-mem).
type request struct {
	input, args int
}

// requestOf returns the size of the running request. Only its handler can ask: later the input is
// gone.
func requestOf(c *command.Ctx) (r request) {
	if p := c.Sess.Peer; p != nil {
		r.input = p.InputBuffered()
	}
	for _, arg := range c.Args {
		r.args += len(arg)
	}
	return r
}

// asks adds the running request to the line of the client that asks. Redis has this request in a
// buffer of the client, so its line shows it.
func (f *clientFacts) asks(r request) {
	f.in, f.free, f.args = r.input, 0, r.args
	f.memory += r.input + r.args
}

// append appends the line that CLIENT LIST and the log show, without a line end. now is in Unix ms.
// On any goroutine.
func (f *clientFacts) append(b []byte, now int64) []byte {
	number := func(name string, n int64) {
		b = append(b, name...)
		if n == 0 { // as most are
			b = append(b, '0')
			return
		}
		b = strconv.AppendInt(b, n, 10)
	}
	words := func(name, value string) { b = append(append(b, name...), value...) }

	addr := ""
	if f.peer != nil {
		addr = f.peer.RemoteAddr()
	}
	number("id=", int64(f.id))
	words(" addr=", addr)
	words(" laddr=", f.local)
	number(" fd=", int64(f.fd))
	words(" name=", f.name)
	number(" age=", max(now-f.created, 0)/clock.MsPerSec)
	number(" idle=", max(now-f.seen, 0)/clock.MsPerSec)
	words(" flags=", f.flags)
	number(" db=", int64(f.db))
	number(" sub=", int64(f.subs[0]))
	number(" psub=", int64(f.subs[1]))
	number(" ssub=", int64(f.subs[2]))
	number(" multi=", int64(f.queued))
	number(" watch=", int64(f.watched))
	number(" qbuf=", int64(f.in))
	number(" qbuf-free=", int64(f.free))
	number(" argv-mem=", int64(f.args))
	number(" multi-mem=", int64(f.queuedBytes))
	number(" rbs=", int64(f.capacity))
	number(" rbp=", int64(f.peak))
	number(" obl=0 oll=", int64(f.chunks))
	number(" omem=", int64(f.out))
	number(" tot-mem=", int64(f.memory))
	words(" events=", "r")
	if f.out > 0 {
		words("w", "")
	}
	cmd := "NULL"
	if f.cmd != nil {
		cmd = f.cmd.FullName()
	}
	words(" cmd=", cmd)
	words(" user=", f.user)
	number(" redir=", f.redir)
	number(" resp=", int64(f.proto))
	words(" lib-name=", f.lib)
	words(" lib-ver=", f.version)
	number(" tot-net-in=", int64(f.received))
	number(" tot-net-out=", int64(f.sent))
	number(" tot-cmds=", int64(f.commands))
	return b
}

// flagLetters returns the letters of a session's states, "N" for none.
func flagLetters(s *command.Session) string {
	letters := ""
	if s.Flags&command.Monitor != 0 {
		letters += "O"
	} else if s.Flags&command.Replica != 0 {
		letters += "S"
	}
	if s.Flags&command.MasterLink != 0 {
		letters += "M"
	}
	if s.Flags&command.Subscribed != 0 {
		letters += "P"
	}
	if s.Txn != nil {
		letters += "x"
	}
	if s.Flags&(command.Postponed|command.Blocked) != 0 {
		letters += "b"
	}
	if mode := trackMode(s); mode != nil {
		letters += "t"
		if s.Track.Broken() {
			letters += "R"
		}
		if mode.Bcast {
			letters += "B"
		}
	}
	if s.Watcher != nil && s.Watcher.Dirty() {
		letters += "d"
	}
	if s.Flags&command.CloseAfterReply != 0 {
		letters += "c"
	}
	if s.Peer != nil && s.Peer.Unix() {
		letters += "U"
	}
	if s.Flags&command.NoEvict != 0 {
		letters += "e"
	}
	if s.Flags&command.NoTouch != 0 {
		letters += "T"
	}
	if s.Flags&command.ImportSource != 0 {
		letters += "I"
	}
	if letters == "" {
		return "N"
	}
	return letters
}
