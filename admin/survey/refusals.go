package survey

import (
	"strings"
	"time"

	"kvorum/admin/text"
	"kvorum/base/refusal"
)

// refusalsWithin is for how long a refusal is noted. Nodes report its age, so a single answer tells.
const refusalsWithin = 10 * time.Minute

var refusalNotes = [refusal.Codes]string{
	refusal.CrossSlot: "note.refused.crossslot", refusal.NoPerm: "note.refused.noperm",
	refusal.NoAuth: "note.refused.noauth", refusal.WrongPass: "note.refused.wrongpass",
}

// refusals notes the recent refusals of applications: for each code where they were, and the newest one.
func (d *diagnosis) refusals() {
	for code := range refusal.Codes {
		var refusing []*Node
		var newest refusal.Report
		for _, n := range d.Where((*Node).answers) {
			field := code.Field()
			if isProxy(n.member.info) {
				field = code.ProxyField()
			}
			r, ok := refusal.Parse(n.member.fields[field])
			if !ok || r.SecondsAgo >= int64(refusalsWithin/time.Second) {
				continue
			}
			if refusing == nil || r.SecondsAgo < newest.SecondsAgo {
				newest = r
			}
			refusing = append(refusing, n)
		}
		if refusing != nil {
			command := strings.ToUpper(strings.ReplaceAll(newest.Command, "|", " "))
			says := text.Say(refusalNotes[code], list(addressesOf(refusing)), int(refusalsWithin/time.Minute), command, newest.Address, newest.User)
			d.add(Note, nil, says, "")
		}
	}
}
