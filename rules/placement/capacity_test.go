package placement

import "testing"

func TestSpreadingWaitsForCapacity(t *testing.T) {
	c := parse("AB AB AC", 0)
	if _, ok := c.Next(Host); !ok {
		t.Fatal("no step is planned although all replicas have room")
	}
	for i := range c {
		c[i].TooSmall = !c[i].HasSlots
	}
	if step, ok := c.Next(Host); ok {
		t.Errorf("%+v promotes a replica that is too small", step)
	}
}

// B has no master, so its replica would be the first choice.
func TestMasterThatMustGoPrefersCapacity(t *testing.T) {
	c := parse("ABC CA", 0)
	c.ByID("0-0").Avoided, c.ByID("0-1").TooSmall = true, true
	expect := func(want string) {
		t.Helper()
		step, _ := c.NextEvacuation(Host)
		if successor := c.Successor(Host, "0-0"); successor != want || step.Replica != want {
			t.Errorf("a shutdown promotes %q and an evacuation %q, want %s", successor, step.Replica, want)
		}
	}
	expect("0-2")
	c.ByID("0-2").TooSmall = true
	expect("0-1")
}
