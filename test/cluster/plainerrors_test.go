package cluster

import (
	"strings"
	"testing"
)

func TestErrorsOfTheProxyPortCountOnceAsTheNodes(t *testing.T) {
	t.Parallel()
	c := startPlain(t, "k", "k")
	for _, n := range []*Node{c.Replicas[0], c.Masters[0]} {
		p := dialPlain(t, n)
		p.ask("RENAME a b")
		p.ask("AUTH nobody wrong")
		fields := []string{"errorstat_CROSSSLOT:count=1", "errorstat_WRONGPASS:count=1", "acl_access_denied_auth:1", "last_crossslot:", "last_wrongpass:"}
		atNode, atPort := n.Ask("INFO"), p.ask("INFO")
		for _, field := range fields {
			if !strings.Contains(atNode, field) || !strings.Contains(atPort, field) {
				t.Errorf("%s is missing at the node or at its proxy port:\n%s\n%s", field, atNode, atPort)
			}
		}

		n.Must("CONFIG", "RESETSTAT")
		after := n.Ask("INFO") + p.ask("INFO")
		for _, field := range fields {
			if strings.Contains(after, field) {
				t.Errorf("%s outlasts CONFIG RESETSTAT", field)
			}
		}
	}
}
