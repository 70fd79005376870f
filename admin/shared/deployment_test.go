package shared

import (
	"slices"
	"testing"

	"kvorum/resp"
)

func TestSentinelWithoutAMasterAddress(t *testing.T) {
	master := resp.Value{Type: '*'}
	for _, word := range []string{"name", "shop", "ip", "a", "port", "1"} {
		master.Elems = append(master.Elems, resp.Value{Type: '$', Str: []byte(word)})
	}
	have, err := monitored(func(words ...string) (resp.Value, error) {
		if words[1] == "MASTERS" {
			return resp.Value{Type: '*', Elems: []resp.Value{master}}, nil
		}
		return resp.Value{Type: '*'}, nil
	}, "shop")
	if err != nil || !slices.Equal(have, []string{"a:1"}) {
		t.Fatalf("have %q, %v", have, err)
	}
}
