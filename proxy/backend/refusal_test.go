package backend

import (
	"testing"

	"kvorum/netloop"
)

// refreshingOwner is enough of an Owner for a refusal.
type refreshingOwner struct{ Owner }

func (refreshingOwner) Refresh() {}

// A demoted master closes the connections of its blocked clients a moment after their error. Another worker's request on one of them
// would lose its reply.
func TestConnectionEndsWithTheErrorOfADemotion(t *testing.T) {
	server, err := netloop.New(netloop.Config{Loops: 1}, nil) // only its clock is used
	if err != nil {
		t.Fatal(err)
	}

	for reply, want := range map[string]bool{
		"-UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)\r\n": true,
		"-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n":                                                false,
	} {
		g := &Group{Loop: &Loop{Net: server.Loops()[0]}, Settings: &Settings{Follows: true}, owner: refreshingOwner{}}
		k := &Conn{Backend: &Backend{Group: g, Server: &Server{}}}
		k.Refuses([]byte(reply))
		if k.doomed != want {
			t.Errorf("%q: doomed is %v", reply, k.doomed)
		}
	}
}
