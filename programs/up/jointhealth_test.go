package up

import (
	"strings"
	"testing"
)

func TestFormerMasterBesideSentinelsIsATrouble(t *testing.T) {
	d := deployment{Kind: sentinel, Port: usualPort}.withDefaults(nil)
	r := &run{d: &d}
	for _, s := range d.nodes() {
		n := &node{spec: s, dir: t.TempDir()}
		if s.port != d.Port {
			n.seen.master = d.Port
		}
		r.nodes = append(r.nodes, n)
	}
	if trouble := r.jointTrouble(); trouble != "" {
		t.Errorf("a healthy deployment has the trouble %q", trouble)
	}
	r.nodeAt(d.Port + 1).seen.master = 0
	if trouble := r.jointTrouble(); !strings.Contains(trouble, "runs as a master, but Sentinel") {
		t.Errorf("the trouble is %q", trouble)
	}
}
