// Package keys searches, shows and changes the keys of a deployment for a person, and runs the commands of the console.
//
//	Store ─┬─ Search          a slice of the walk over all masters: names, prefixes or the largest keys
//	       ├─ Read, Change    one page of one value
//	       ├─ ReadGroup       consumers and pending entries of a stream
//	       ├─ Count, Purge    all keys of a prefix
//	       ├─ Hot             a sample of the requests
//	       └─ Run             a line of the console; Complete helps to type it
//
// K1: no command of the package's own takes long on a server, however large a value or a database is. K2: names and values leave
// the package as harmless text. K3: a value is overwritten only if it still is what the person has seen. K4: the memory of a request
// is bounded, whatever a value or a reply contains.
//
// A Store has no state; any goroutine may use it. The package must not use the dashboard's own account.
package keys

import (
	"context"
	"errors"
	"strings"

	"kvorum/admin/reach"
	"kvorum/admin/survey"
	"kvorum/admin/text"
	"kvorum/base/slot"
	"kvorum/client"
)

// Store is one database of a deployment, as a person may use it.
type Store struct {
	Overview *survey.Overview
	Login    client.Dialer
	Database int
}

func (s Store) dial(ctx context.Context, address string) (*reach.Conn, error) {
	c, err := reach.Dial(ctx, address, s.Login)
	if err != nil {
		return nil, err
	}
	if err := c.Select(s.Database); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// place returns the address to which requests for a key go. Without a cluster, group says which master has the key; it may be ""
// if there is only one master, or a proxy that knows.
func (s Store) place(key, group string) (string, error) {
	p := s.Overview
	if err := p.CheckUnambiguous(); err != nil {
		return "", err
	}
	if p.Cluster {
		if n := p.Owner(slot.Of([]byte(key))); n != nil {
			return n.Address, nil
		}
		return "", text.Say("error.unserved", slot.Of([]byte(key)))
	}
	if g := p.Group(group); g != nil {
		return g.Master, nil
	}
	if group != "" && len(p.Groups) > 0 {
		// A group without Sentinels is named after its master, which a failover makes a replica. Any other master has other keys.
		if n := p.Resolve(group); n != nil && n.HasData() && p.GroupOf(n.Address) != nil {
			return p.GroupOf(n.Address).Master, nil
		}
		return "", text.Say("error.node", group)
	}
	if p.HasOneMaster() {
		return p.Groups[0].Master, nil
	}
	if proxies := p.Where(func(n *survey.Node) bool { return n.Role == survey.Proxy && n.Works() }); len(proxies) > 0 && group == "" {
		return proxies[0].Address, nil
	}
	if len(p.Groups) == 0 {
		return "", text.Say("error.masterless")
	}
	if unknown := p.Unknown(); len(unknown) > 0 {
		return "", text.Say("error.where.unknown", unknown[0])
	}
	return "", text.Say("error.where")
}

const redirectionsMax = 3

// at calls work with a connection to an address, and again with the node that a cluster redirects to. A key whose slot is on its way
// needs ASKING before each command, and work's argument asking is true then.
func (s Store) at(ctx context.Context, address string, work func(c *reach.Conn, asking bool) error) error {
	asking := false
	for tries := 0; ; tries++ {
		c, err := s.dial(ctx, address)
		if err != nil {
			return err
		}
		err = work(c, asking)
		c.Close()
		refusal, _ := errors.AsType[*client.ReplyError](err)
		if !client.IsReply(err, "MOVED ", "ASK ") || tries == redirectionsMax {
			return err
		}
		words := strings.Fields(refusal.Text)
		address, asking = reach.Join(reach.Split(words[len(words)-1])), words[0] == "ASK"
		if s.Overview.Node(address) == nil { // scripts can make up such a reply
			return err
		}
	}
}
