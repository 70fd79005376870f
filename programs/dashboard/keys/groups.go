package keys

import (
	"cmp"
	"context"
	"errors"
	"strconv"

	"kvorum/admin/reach"
	"kvorum/admin/text"
	"kvorum/client"
	"kvorum/resp"
)

const (
	groupsMax      = 200  // consumer groups of a stream, and consumers of a group, that are shown
	groupNameBytes = 1000 // longer names of groups and consumers are cut
)

// groupsBudget is the memory for a reply about consumer groups. XINFO has no cursor, so only the beginning of a longer one is read.
var groupsBudget = reach.Budget{Total: 2 << 20, Head: groupNameBytes}

// ConsumerGroup is a consumer group of a stream.
type ConsumerGroup struct {
	Name          string `json:"name"` // escaped
	Consumers     int64  `json:"consumers"`
	Pending       int64  `json:"pending"`
	LastDelivered string `json:"lastDelivered"`
	Lag           *int64 `json:"lag"` // entries that are yet to be delivered; nil if the server cannot tell
}

// Consumer is a member of a consumer group.
type Consumer struct {
	Name    string `json:"name"`
	Pending int64  `json:"pending"`
	IdleMs  int64  `json:"idle"`
}

// PendingEntry is an entry that was delivered, and has not been acknowledged.
type PendingEntry struct {
	ID         string `json:"id"`
	Consumer   string `json:"consumer"`
	IdleMs     int64  `json:"idle"`
	Deliveries int64  `json:"deliveries"`
}

// GroupPage has the consumers of a group, and one page of its pending entries, the oldest first.
type GroupPage struct {
	Consumers []Consumer     `json:"consumers"`
	Pending   []PendingEntry `json:"pending"`
	Next      string         `json:"next"` // ID with which the next page begins; "" if there is none
}

// records returns the first maps of a reply of XINFO, each by the names of its fields.
func records(v resp.Value) (list []map[string]resp.Value) {
	for _, e := range v.Elems[:min(len(v.Elems), groupsMax)] {
		fields := map[string]resp.Value{}
		for rest := e.Elems; len(rest) >= 2; rest = rest[2:] {
			fields[string(rest[0].Str)] = rest[1]
		}
		list = append(list, fields)
	}
	return list
}

// readGroups adds the consumer groups to a page of a stream.
func (p *Page) readGroups(c keyConn) error {
	v, err := c.skim(groupsBudget, "XINFO", "GROUPS", c.key)
	if err != nil && !errors.Is(err, reach.ErrTooLarge) && !client.IsReply(err, "NOPERM", "ERR") {
		return err
	}
	for _, f := range records(v) {
		g := ConsumerGroup{
			Name: text.Escape(string(f["name"].Str)), Consumers: f["consumers"].Int, Pending: f["pending"].Int,
			LastDelivered: text.Line(string(f["last-delivered-id"].Str)),
		}
		if f["lag"].Type == ':' {
			g.Lag = new(f["lag"].Int)
		}
		p.Groups = append(p.Groups, g)
	}
	return nil
}

// ReadGroup returns the consumers of the consumer group with an escaped name, and its pending entries from an ID on; "" for the first.
func (s Store) ReadGroup(ctx context.Context, p Place, escapedName, from string) (page *GroupPage, err error) {
	name, err := text.Unescape(escapedName)
	if err != nil {
		return nil, err
	}
	err = s.withKey(ctx, p, func(c keyConn) error {
		page = &GroupPage{}
		v, err := c.skim(groupsBudget, "XPENDING", c.key, name, cmp.Or(from, "-"), "+", strconv.Itoa(pageElements+1))
		if err != nil {
			return err
		}
		for _, e := range v.Elems {
			if len(e.Elems) >= 4 {
				page.Pending = append(page.Pending, PendingEntry{text.Line(string(e.Elems[0].Str)), text.Escape(string(e.Elems[1].Str)), e.Elems[2].Int, e.Elems[3].Int})
			}
		}
		if len(page.Pending) > pageElements {
			page.Next, page.Pending = page.Pending[pageElements].ID, page.Pending[:pageElements]
		}
		v, err = c.skim(groupsBudget, "XINFO", "CONSUMERS", c.key, name)
		if err != nil && !errors.Is(err, reach.ErrTooLarge) {
			return err
		}
		for _, f := range records(v) {
			page.Consumers = append(page.Consumers, Consumer{text.Escape(string(f["name"].Str)), f["pending"].Int, f["idle"].Int})
		}
		return nil
	})
	return page, err
}
