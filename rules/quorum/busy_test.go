package quorum

import "testing"

// execute lets members report for some time that they are executing.
func (c *commitStory) execute(ms int64, members ...string) {
	for ; ms > 0; ms -= hostTickMs {
		c.pass(hostTickMs)
		for _, id := range members {
			c.tracker.MemberExecuting(c.nowNs(), id, c.epoch)
		}
	}
}

func TestBusyMembersSuspendTheTimeoutUntilOneFallsSilent(t *testing.T) {
	c := masterStory(t, 2)
	write, before := c.write(), c.tracker.Watermark()
	c.execute(3*hostTimeoutMs, "B", "C")
	c.expect("held", write)
	c.expectCommands("run")
	if after := c.tracker.Watermark(); after.LeaseUntil != before.LeaseUntil {
		t.Fatal("a report has granted a lease")
	}
	c.execute(hostTimeoutMs+2*hostTickMs, "B")
	c.expect("-UNCONFIRMED", write)
	c.expectCommands("refused")
}

func TestBusyMasterNoticesTheLossOfItsMembers(t *testing.T) {
	c := masterStory(t, 1)
	write := c.write()
	for range stallsMax + 1 {
		c.expect("held", write)
		began := c.nowNs()
		for range 2 * hostTimeoutMs / hostTickMs {
			c.pass(hostTickMs)
			c.tracker.Stalled(c.nowNs(), began)
		}
	}
	c.expect("-UNCONFIRMED", write)
}
