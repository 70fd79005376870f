package client

import "testing"

func TestNumbersOfInfo(t *testing.T) {
	f := ParseInfo("# Keyspace\r\ndb0:keys=3,expires=0\r\ndb9:keys=4,expires=1\r\nused_memory:1536\r\nrole:master\r\nmaster_host:::1\r\n")
	if f.Keys() != 7 || f.Databases()[9] != 4 || f.Number("used_memory") != 1536 || f.Number("absent") != 0 || f.Number("role") != 0 || f["master_host"] != "::1" {
		t.Errorf("%d keys, %v", f.Keys(), f)
	}
}
