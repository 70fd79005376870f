package survey

import (
	"context"
	"strings"
	"time"

	"kvorum/admin/reach"
	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/client/topology"
)

// A master does not know its Sentinels, but they announce themselves on one of its channels.

const (
	listenEvery = 15 * time.Second // pause between two searches for the Sentinels of a master
	listenMax   = 5 * time.Second  // Sentinels announce themselves every two seconds
)

// search is the outcome of a search for Sentinels.
type search uint8

const (
	notSearched  search = iota
	searchDone          // there is none, or the report names one
	searchDenied        // the monitoring user lacks a permission
	searchFailed        // some are subscribed, but none has announced itself
)

// maybeListen begins a search if one is due. Its outcome is a report of its own.
func (p *probe) maybeListen(ctx context.Context, info nodeinfo.Status) {
	orphan := p.s.options.once && !info.Link.Up // its master may have been down since the start
	mayHear := info.Channels > 0 && (info.IsMaster() || orphan)
	if !mayHear || p.s.hasSentinels.Load() || time.Since(p.listenedAt) < listenEvery {
		return
	}
	p.listenedAt = time.Now()
	count, err := topology.CountSentinels(p.conn.Do)
	p.s.listening.Add(1)
	p.s.running.Go(func() {
		defer p.s.listening.Add(-1)
		r := &report{from: p.member, search: searchDone}
		if count > 0 {
			r.sentinel, err = p.listen(ctx)
		}
		switch {
		case client.IsReply(err, "NOPERM"):
			r.search = searchDenied
		case count > 0 && r.sentinel == "":
			r.search = searchFailed
		}
		p.s.deliver(ctx, r)
	})
}

// listen returns the address in the next announcement, or "". It reads only fields of the probe that never change.
func (p *probe) listen(ctx context.Context) (sentinel string, err error) {
	c, err := p.dial(ctx, false)
	if err != nil {
		return "", err
	}
	defer c.Close()
	c.SetTimeout(listenMax)
	if _, err := c.Do("SUBSCRIBE", topology.HelloChannel); err != nil {
		return "", err
	}
	v, err := c.Read(reach.Budget{Total: 4 << 10, Head: 1 << 10})
	if err != nil || len(v.Elems) != 3 {
		return "", err
	}
	words := strings.Split(string(v.Elems[2].Str), ",")
	if len(words) < 3 {
		return "", nil
	}
	return reach.NamedBy(ctx, p.address, reach.Join(words[0], words[1])), nil
}

// lacksSentinels reports whether a server has subscribers, and no Sentinel of it is known.
func (p *Overview) lacksSentinels(n *Node) bool {
	g := p.GroupOf(n.Address)
	return n.answers() && n.Status.Channels > 0 && g != nil && len(g.Sentinels) == 0
}

// unheardSentinels finds a master whose Sentinels could not be examined.
func (d *diagnosis) unheardSentinels(n *Node) {
	if n.member.search == searchFailed && d.lacksSentinels(n) {
		d.add(Warning, n, text.Say("problem.unheard", n.Address), "")
	}
}
