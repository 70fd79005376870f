package survey

import (
	"slices"
	"testing"
)

func TestLoopbackAddressesOfARemoteServerMeanItsHost(t *testing.T) {
	var r report
	r.read("master_host:localhost\nmaster_port:9\nslave0:ip=127.0.0.1,port=1,state=online\nslave1:ip=192.0.2.9,port=2\nslave2:ip=::1,port=3\n" +
		"server0:name=127.0.0.1:4,address=127.0.0.1:4,role=master\nserver_mode:standalone")
	r.localize("db")
	m := member{info: r.info, backends: r.backends}
	if have := m.neighbours(); !slices.Equal(have, []string{"db:9", "db:1", "192.0.2.9:2", "db:3", "db:4"}) {
		t.Errorf("got %v", have)
	}
}
