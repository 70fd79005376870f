package survey

import (
	"maps"
	"testing"

	"kvorum/client"
)

func TestLoopbackAddressesOfARemoteServerMeanItsHost(t *testing.T) {
	info := client.Info{
		"master_host": "localhost", "slave0": "ip=127.0.0.1,port=1,state=online", "slave1": "ip=192.0.2.9,port=2", "slave2": "ip=::1,port=3",
		"server0": "name=127.0.0.1:4,address=127.0.0.1:4,role=master", "server_mode": "standalone",
	}
	want := client.Info{
		"master_host": "db", "slave0": "ip=db,port=1,state=online", "slave1": "ip=192.0.2.9,port=2", "slave2": "ip=db,port=3",
		"server0": "name=127.0.0.1:4,address=db:4,role=master", "server_mode": "standalone",
	}
	localize(info, "db")
	if !maps.Equal(info, want) {
		t.Errorf("got %v", info)
	}
}
