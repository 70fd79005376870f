package cluster

import (
	"crypto/tls"
	"testing"

	"github.com/redis/go-redis/v9"

	"kvorum/certs/certstest"
)

// Nodes of both kinds make a cluster in which everything is encrypted: the bus, the links of replicas, the
// clients and where they are sent to.
//
//kvorum:also peers-long
func TestRingWithTLS(t *testing.T) {
	t.Parallel()
	a := certstest.New(t)
	c := StartSecure(t, a, "krk", "rkr")
	r := client(t, c, func(o *redis.ClusterOptions) {
		o.TLSConfig = &tls.Config{RootCAs: a.Pool, Certificates: []tls.Certificate{a.Client("client").TLS}}
	})
	fill(t, r, 0, 200)
	check(t, r, 200)
	c.Until("that the replica has all data", func() bool { return c.Masters[1].Ask("DBSIZE") == c.Replicas[1].Ask("DBSIZE") })
	c.MissSoon()
	if err := c.Masters[1].Kill(); err != nil {
		t.Fatal(err)
	}
	c.Until("that kvorum takes over from a real node", c.Replicas[1].IsMaster)
	c.AwaitHealthy()
	check(t, r, 200)
}
