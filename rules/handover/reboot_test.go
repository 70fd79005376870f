package handover

import "testing"

func TestSentinelOfAnotherHostIsAskedFirst(t *testing.T) {
	m := New()
	m.Begin(1, 10_000, View{HasReplicas: true, Sentinels: []Sentinel{
		{Address: "a:26379", IP: "a", MasterHost: "a"},
		{Address: "b:26379", IP: "b", MasterHost: "a"},
	}})
	if first := m.Take()[0].Do; first != (Connect{1, "b:26379"}) {
		t.Errorf("the handover begins with %+v", first)
	}
}
