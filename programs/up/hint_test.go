package up

import "testing"

func TestPasswordHintIsOnlyForAPasswordThatTheDirectivesLack(t *testing.T) {
	n := &node{health: healthConn{accepted: "secret"}}
	r := &run{nodes: []*node{n}}
	if r.passwordHint() == "" {
		t.Error("a password that only the server's file has gets no hint")
	}
	n.args = []string{"--requirepass", "secret"}
	if hint := r.passwordHint(); hint != "" {
		t.Errorf("a remembered password gets the hint %q", hint)
	}
}
