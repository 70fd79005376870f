package cluster

import (
	"fmt"
	"testing"
)

// A load balancer takes the calls of one SCAN to the proxy ports of all nodes in turn. Each node reaches itself by another address than
// the others do, as with bind 0.0.0.0.
func TestScanEndsAcrossPlainPorts(t *testing.T) {
	t.Parallel()
	const keys = 300
	c := startPlain(t, "kkk", "k", "--bind", "127.0.0.2", "127.0.0.1", "--cluster-announce-ip", "127.0.0.1")
	var clients []plainClient
	for _, n := range c.Nodes() {
		clients = append(clients, dialPlain(t, n))
	}
	for i := range keys {
		clients[i%len(clients)].want(fmt.Sprintf("SET k%d 1 => +OK", i))
	}
	cursor, seen := "0", map[string]bool{}
	for call := 0; call == 0 || cursor != "0"; call++ {
		v, err := clients[call%len(clients)].Do("SCAN", cursor, "COUNT", "20")
		if err != nil || len(v.Elems) != 2 || call > keys {
			t.Fatalf("call %d, after %d of %d keys: %s, error %v", call, len(seen), keys, v.Text(), err)
		}
		cursor = string(v.Elems[0].Str)
		for _, key := range v.Elems[1].Elems {
			seen[string(key.Str)] = true
		}
	}
	if len(seen) != keys {
		t.Errorf("SCAN has found %d of %d keys", len(seen), keys)
	}
}
