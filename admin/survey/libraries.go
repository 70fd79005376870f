package survey

// FUNCTION LOAD reaches only one shard of a cluster. A master that lacks a library fails the FCALLs for its slots.

import (
	"fmt"
	"slices"
	"time"

	"kvorum/admin/text"
	"kvorum/client"
)

// librariesSpread is how long an application may take to load a library on all masters.
const librariesSpread = 5 * time.Second

// libraryList is a probe's last FUNCTION LIST.
type libraryList struct {
	names   []string
	summary string // what INFO said about changes then
	denied  bool   // it is not asked for again, which would fill the ACL LOG
}

// maybeListLibraries adds the names of a cluster master's libraries to a report. It asks only after a change.
func (p *probe) maybeListLibraries(r *report) error {
	info, list := &r.info, &p.libraries
	mayHoldReply := info.Group.Broken() // libraries are data, which a master without its quorum does not show
	if !p.inCluster || !info.IsMaster() || info.Libraries == 0 || info.Persistence.Loading || mayHoldReply || list.denied {
		list.summary = ""
		return nil
	}
	summary := fmt.Sprint(info.RunID, info.Libraries, info.Shared.Digest, r.commands["cmdstat_function|load"], r.commands["cmdstat_function|restore"])
	if summary != list.summary {
		v, err := p.conn.Do("FUNCTION", "LIST")
		if err != nil && !client.IsReply(err) {
			return err
		}
		if err != nil {
			*list = libraryList{denied: client.IsReply(err, "NOPERM", "ERR unknown")}
			return nil
		}
		*list = libraryList{summary: summary}
		for _, library := range v.Elems {
			list.names = append(list.names, client.Fields(library)["library_name"])
		}
		slices.Sort(list.names)
	}
	r.libraries = list.names
	return nil
}

// libraries finds masters that lack a library of another master. Where the names are not known, it compares their numbers.
func (d *diagnosis) libraries() {
	masters := d.Where(func(n *Node) bool {
		return n.Role == Master && n.SlotCount > 0 && n.answers() && n.member.info.IsMaster() && !n.member.info.Persistence.Loading
	})
	for _, n := range masters {
		for _, other := range masters {
			says, lacks := lackOfLibraries(n, other)
			if !lacks {
				continue
			}
			if d.lasted("libraries "+n.Address, librariesSpread) {
				d.add(Warning, n, says, "")
			}
			break
		}
	}
}

func lackOfLibraries(n, other *Node) (says text.Phrase, lacks bool) {
	own, others := n.member, other.member
	if isListed := own.libraries != nil || own.info.Libraries == 0; isListed && others.libraries != nil {
		missing := slices.DeleteFunc(slices.Clone(others.libraries), func(name string) bool { return slices.Contains(own.libraries, name) })
		if len(missing) == 0 {
			return says, false
		}
		return text.Say("problem.libraries", n.Address, other.Address, list(missing)), true
	}
	if own.info.Libraries >= others.info.Libraries {
		return says, false
	}
	return text.Say("problem.libraries.fewer", n.Address, other.Address), true
}
