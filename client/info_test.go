package client

import "testing"

func TestNumbersOfInfo(t *testing.T) {
	f := ParseInfo("# Keyspace\r\ndb0:keys=3,expires=0\r\ndb9:keys=4,expires=1\r\nused_memory:1536\r\nrole:master\r\nmaster_host:::1\r\n")
	if f.Keys() != 7 || f.Databases()[9] != 4 || f.Number("used_memory") != 1536 || f.Number("absent") != 0 || f.Number("role") != 0 || f["master_host"] != "::1" {
		t.Errorf("%d keys, %v", f.Keys(), f)
	}
}

func TestMemoryAtAnotherServer(t *testing.T) {
	compressing := Info{"used_memory": "40", "used_memory_uncompressed": "100", "value_compression_enabled": "1"}
	redis := Info{"used_memory": "70"}
	if a, b, c := compressing.MemoryAt(redis), compressing.MemoryAt(compressing), redis.MemoryAt(compressing); a != 100 || b != 40 || c != 70 {
		t.Errorf("%d at Redis, %d at its like, %d from Redis; want 100, 40, 70", a, b, c)
	}
}
