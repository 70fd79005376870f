package move

import (
	"slices"
	"sync"
	"testing"

	"kvorum/client"
)

// An error reply ends the search for the master of the record, but not one that comes from the dial: nodes may differ in their passwords.
func TestStoreAsksTheNextNodeAfterARefusedPassword(t *testing.T) {
	nodes := []string{"a:1", "b:1"}
	var mu sync.Mutex
	var dialed []string // first by chooseCluster, side by side
	store := NewStore("pool", nodes, func(address string) (*client.Conn, error) {
		mu.Lock()
		defer mu.Unlock()
		dialed = append(dialed, address)
		return nil, &client.ReplyError{Text: "WRONGPASS invalid username-password pair or user is disabled."}
	})
	if _, err := store.Load(); err == nil || !slices.Equal(dialed[len(nodes):], nodes) {
		t.Errorf("dialed %v, want %v; error %v", dialed, nodes, err)
	}
}
