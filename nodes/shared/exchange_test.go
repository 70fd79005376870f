package shared

import (
	"errors"
	"fmt"
	"testing"

	rules "kvorum/rules/shared"
)

func TestFailuresOfDepartedPeersAreForgotten(t *testing.T) {
	const lasting = "lasting:6379"
	n := &Node{machine: rules.New(rules.State{}, 0)}
	refused := errors.New("WRONGPASS")
	n.noteLogged(lasting, refused)
	for i := range 100 {
		passing := fmt.Sprintf("pod-%d:6379", i)
		n.machine.SetLinks(0, []rules.Link{{Address: lasting, Relation: rules.Cluster}, {Address: passing, Relation: rules.Cluster}}, "")
		n.noteLogged(passing, refused)
		if len(n.logged) != 2 || n.logged[lasting] == "" || n.logged[passing] == "" {
			t.Fatalf("remembered: %v", n.logged)
		}
	}
}
