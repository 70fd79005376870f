package frontend

import (
	"testing"

	"kvorum/rules/quorum"
)

func TestWhichHeldOutputASuccessorConfirms(t *testing.T) {
	const inherited, leaseEnd = 100, 5000
	f := &Frontend{}
	f.commits.lastTerm.Store(&quorum.Watermark{Mode: quorum.Master, LeaseUntil: leaseEnd})
	uncommitted := func(leaseAt int64) quorum.CommitWait {
		return quorum.CommitWait{Since: 1, Position: 7, LeaseAt: leaseAt}
	}
	for name, test := range map[string]struct {
		output heldRare
		want   bool
	}{
		"at the successor's offset":    {heldRare{offset: inherited}, true},
		"beyond it":                    {heldRare{offset: inherited + 1}, false},
		"at an unknown offset":         {heldRare{}, false},
		"in a group, within the lease": {heldRare{offset: inherited, wait: uncommitted(leaseEnd)}, true},
		"in a group, after the lease":  {heldRare{offset: inherited, wait: uncommitted(leaseEnd + 1)}, false},
		"in a group, beyond it":        {heldRare{offset: inherited + 1, wait: uncommitted(leaseEnd)}, false},
	} {
		if have := f.isInherited(&test.output, inherited); have != test.want {
			t.Errorf("%s: sent is %t", name, have)
		}
	}
}
