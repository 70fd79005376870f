package survey

import (
	"time"

	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
)

// skewLasts outlasts a round of answers. Those from before and after a suspension of this machine cannot be compared.
const skewLasts = askEvery + answerMax

// clocks reports the two servers whose clocks differ most, if that difference is of this level.
func (d *diagnosis) clocks(level string) {
	servers := d.Where(func(n *Node) bool { return n.HasData() && n.answers() })
	ahead, behind, skew := nodeinfo.WidestSkew(servers, func(n *Node) nodeinfo.ClockReading {
		m := n.member
		return nodeinfo.ClockReading{TimeUs: m.info.TimeUs, Sent: m.at.Add(-m.took), Received: m.at}
	})
	if skew < nodeinfo.SkewNoted || level != skewLevel(skew) || !d.lasted("clocks", skewLasts) {
		return
	}
	d.add(level, ahead, text.Say("problem.clocks", ahead.Address, skew.String(), behind.Address), "")
}

func skewLevel(skew time.Duration) string {
	if skew >= nodeinfo.SkewHarmful {
		return Warning
	}
	return Note
}
