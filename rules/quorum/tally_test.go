package quorum

import "testing"

// The replies that a stalled master has held need the lease when its successor confirms their writes.
func TestLeaseDoesNotWaitForTheFsyncOfTheMaster(t *testing.T) {
	c := masterStory(t, 1)
	c.onDisk = c.end
	c.synced()
	c.pass(hostTickMs)
	before, write := c.tracker.Watermark(), c.write()
	c.ack("B")
	c.expect("held", write)
	if after := c.tracker.Watermark(); after.LeaseUntil <= before.LeaseUntil {
		t.Errorf("the lease ends at %d, and did so at %d before the acknowledgement", after.LeaseUntil, before.LeaseUntil)
	}
}
