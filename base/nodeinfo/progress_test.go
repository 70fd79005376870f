package nodeinfo

import (
	"fmt"
	"strings"
	"testing"
)

func TestProgress(t *testing.T) {
	stream := "master_replid:" + strings.Repeat("a", 40) + "\r\n"
	for name, c := range map[string]struct {
		field  string
		values []int // the master's offset is 100, 200 and so on
		want   string
	}{
		"a load that stalls":          {"loading_loaded_bytes", []int{1, 2, 2, 3}, "++-+"},
		"full resyncs in a loop":      {"master_sync_read_bytes", []int{9, 1, 9, 1, 9, 1, 9, 1, 9}, "+++++++--"},
		"a replica that catches up":   {"master_link_status:up\r\nslave_repl_offset", []int{10, 150, 290}, "+++"},
		"a replica that falls behind": {"master_link_status:up\r\nslave_repl_offset", []int{10, 20, 30}, "+--"},
		"a replica in sync":           {"master_link_status:up\r\nslave_repl_offset", []int{100, 200}, "--"},
	} {
		var p Progress
		have := ""
		for i, value := range c.values {
			advanced := p.Advanced(map[string]Status{
				"master":  Parse(fmt.Sprintf("role:master\r\n%smaster_repl_offset:%d\r\n", stream, 100*(i+1))),
				"replica": Parse(fmt.Sprintf("role:slave\r\n%s%s:%d\r\n", stream, c.field, value)),
			})
			have += map[bool]string{true: "+", false: "-"}[advanced]
		}
		if have != c.want {
			t.Errorf("%s: have %s, want %s", name, have, c.want)
		}
	}
}
