package cluster

import "testing"

// SHUTDOWN SAFE leaves a master with slots running, unless a replica takes over first.
func TestSafeShutdown(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkk", "kkk")
	master := c.Masters[0]
	converse(t, master, `
		SHUTDOWN SAFE => -ERR Errors trying to SHUTDOWN
		SET @a 1 => +OK`)
	if v, err := master.Do("SHUTDOWN", "SAFE", "FAILOVER"); err == nil {
		t.Fatalf("the server goes on: %s", v.Str)
	}
	if err := master.AwaitEnd(waitTimeout); err != nil {
		t.Fatal(err)
	}
	c.Until("that the replica is the master", c.Replicas[0].IsMaster)
}
