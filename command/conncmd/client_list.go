package conncmd

import (
	"cmp"
	"runtime"
	"slices"

	"kvorum/command"
	"kvorum/resp"
)

var clientInfoSpec = &command.Spec{
	Name: "info", Since: "6.2.0", Group: "connection", Complexity: "O(1)",
	Summary: "Describes the connection in one line.",
	Arity:   2, Flags: command.NoScript | command.Loading | command.Stale, Categories: command.CatConnection,
	Tips:    []string{"nondeterministic_output"},
	Handler: clientInfo,
}

var clientListSpec = &command.Spec{
	Name: "list", Since: "2.4.0", Group: "connection", Complexity: "O(N) where N is the number of client connections",
	Summary: "Describes connections, one line each.",
	Arity:   -2, Flags: command.Admin | command.NoScript | command.Loading | command.Stale, Categories: command.CatConnection,
	Tips: []string{"nondeterministic_output"},
	History: []command.Change{
		{Since: "2.8.12", Text: "Added unique client `id` field."},
		{Since: "5.0.0", Text: "Added optional `TYPE` filter."},
		{Since: "6.0.0", Text: "Added `user` field."},
		{Since: "6.2.0", Text: "Added `argv-mem`, `tot-mem`, `laddr` and `redir` fields and the optional `ID` filter."},
		{Since: "7.0.0", Text: "Added `resp`, `multi-mem`, `rbs` and `rbp` fields."},
		{Since: "7.0.3", Text: "Added `ssub` field."},
		primaryHistory,
		{Since: "8.1.0", Text: "Added filters USER, ADDR, LADDR, SKIPME, and MAXAGE."},
		newerFilterHistory,
	},
	Args:    listFilterArgs,
	Handler: clientList,
}

func clientInfo(c *command.Ctx) {
	c.Sess.LastCmd, c.Sess.LastSeen = c.Spec, c.Now
	var f clientFacts
	f.take(c.Sess, c.Host.Clients.BufferBytes(c.Sess))
	own := requestOf(c)
	f.asks(own)
	f.received += uint64(own.input) // the session counts this input when it has been served
	c.W.Verbatim("txt", string(append(f.append(nil, c.Now), '\n')))
}

const errUnknownType = "-ERR Unknown client type '"

// clientType is a class of clients, as the option TYPE names it.
type clientType int

const (
	typeNormal clientType = iota
	typeReplica
	typePubSub
	typeMaster
)

// parseType reads the name of a class in argument i; ok is false after the
// error reply.
func parseType(c *command.Ctx, i int) (t clientType, ok bool) {
	switch {
	case c.Is(i, "normal"):
		return typeNormal, true
	case c.Is(i, "slave"), c.Is(i, "replica"):
		return typeReplica, true
	case c.Is(i, "pubsub"):
		return typePubSub, true
	case c.Is(i, "master"), c.Is(i, "primary"):
		return typeMaster, true
	}
	c.Err(errUnknownType + command.Text(c.Args[i]) + "'")
	return 0, false
}

// has reports whether a session belongs to the class.
func (t clientType) has(s *command.Session) bool {
	switch t {
	case typeNormal:
		return s.Flags&(command.Subscribed|command.Replica|command.MasterLink) == 0
	case typePubSub:
		return s.Flags&(command.Subscribed|command.Replica|command.MasterLink) == command.Subscribed
	case typeReplica:
		return s.Flags&command.Replica != 0
	case typeMaster:
		return s.Flags&command.MasterLink != 0
	}
	return false
}

func clientList(c *command.Ctx) {
	f := clientFilter{lists: true}
	if len(c.Args) == 3 {
		c.Err(command.ErrSyntax)
		return
	}
	if !f.parseAll(c) {
		return
	}
	host, now, me, own := c.Host, c.Now, c.Sess, requestOf(c)
	c.Sess.Task = func(w *resp.Writer) {
		list := listClients(host, &f, me).sorted()
		for _, facts := range choose(list, []uint64{me.ID}) {
			facts.asks(own)
		}
		if f.ids != nil {
			list = choose(list, f.ids)
		}
		w.VerbatimParts("txt", clientLines(list, now), replyChunk)
	}
}

// clientSet is the facts about many clients, in blocks. One growing slice would be copied again and
// again while a loop waits.
type clientSet struct {
	blocks [][]clientFacts
	count  int
}

const (
	factsBlock = 8        // clients of a block
	linesBlock = 64 << 10 // most bytes of lines in one allocation
	lineSize   = 384      // bytes that a usual line takes at most
	replyChunk = 1 << 20  // bytes of one piece of the reply
	yieldLines = 32       // lines that are made before other goroutines have their turn
)

// listClients returns the facts about the clients that pass the filter. me is the client that sent the
// command. For a Task.
func listClients(host *command.Host, f *clientFilter, me *command.Session) *clientSet {
	set := new(clientSet)
	host.Clients.EachClient(func(s *command.Session) {
		if f.passes(s, me) {
			set.add(s, host.Clients.BufferBytes(s))
		}
	})
	return set
}

func (set *clientSet) add(s *command.Session, buffers int) {
	n := set.count % factsBlock
	if n == 0 {
		set.blocks = append(set.blocks, make([]clientFacts, factsBlock))
	}
	set.blocks[len(set.blocks)-1][n].take(s, buffers)
	set.count++
}

// sorted returns the clients by id.
func (set *clientSet) sorted() []*clientFacts {
	list := make([]*clientFacts, set.count)
	for i := range list {
		list[i] = &set.blocks[i/factsBlock][i%factsBlock]
	}
	slices.SortFunc(list, func(a, b *clientFacts) int { return cmp.Compare(a.id, b.id) })
	return list
}

// choose returns the clients with the given ids, in the order of ids. list is sorted by id.
func choose(list []*clientFacts, ids []uint64) (chosen []*clientFacts) {
	for _, id := range ids {
		at, ok := slices.BinarySearchFunc(list, id, func(f *clientFacts, id uint64) int { return cmp.Compare(f.id, id) })
		if ok {
			chosen = append(chosen, list[at])
		}
	}
	return chosen
}

// clientLines returns the lines of clients, in parts. It yields the processor from time to time, as
// the loops may need it.
func clientLines(list []*clientFacts, now int64) (parts [][]byte) {
	part := []byte(nil)
	for i, f := range list {
		if cap(part)-len(part) < lineSize {
			if part != nil {
				parts = append(parts, part)
			}
			part = make([]byte, 0, min(linesBlock, (len(list)-i)*lineSize))
		}
		part = append(f.append(part, now), '\n')
		if i%yieldLines == yieldLines-1 {
			runtime.Gosched()
		}
	}
	return append(parts, part)
}
