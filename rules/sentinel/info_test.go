package sentinel

import (
	"runtime"
	"strings"
	"testing"
	"unsafe"
	"weak"

	"kvorum/base/nodeinfo"
)

// A Sentinel of thousands of servers would need twice the memory if each kept its first INFO reply beside the newest one.
func TestRunIDAndAddressesKeepNoInfoReply(t *testing.T) {
	info := "run_id:1234\r\nrole:master\r\nslave0:ip=10.0.0.1,port=6379\r\n" + strings.Repeat("other:1\r\n", 500)
	text := weak.Make(unsafe.StringData(info))
	s := nodeinfo.Parse(info)
	runID, replicas := s.RunID, replicasOf(&s)
	runtime.GC()
	if text.Value() != nil {
		t.Error("the reply is still in memory")
	}
	if runID != "1234" || len(replicas) != 1 || replicas[0].Host != "10.0.0.1" {
		t.Errorf("run ID %q, replicas %v", runID, replicas)
	}
}
