package probe

import (
	"fmt"
	"strings"
	"time"

	"kvorum/base/num"
	"kvorum/client"
	"kvorum/programs/cli/tool"
)

const statHead = `------- data ------ --------------------- load -------------------- - child -
keys       mem      clients blocked requests            connections          
`

// headEvery is the number of lines between two heads.
const headEvery = 20

// Stat prints a line of stats for each interval.
func Stat(t *tool.Tool) error {
	s, err := connect(t)
	if err != nil {
		return err
	}
	interval := t.Interval
	if interval == 0 {
		interval = time.Second
	}
	requests := int64(0)
	for line := 0; ; line++ {
		f, err := client.AskInfo(s.ask)
		if err != nil {
			return err
		}
		if line%headEvery == 0 {
			t.Printf("%s", statHead)
		}
		now := f.Number("total_commands_processed")
		if requests == 0 {
			requests = now
		}
		t.Printf("%-11d%-8s %-8d%-8d%-19s %-12d%s\n", f.Keys(), num.HumanBytes(f.Number("used_memory")), f.Number("connected_clients"),
			f.Number("blocked_clients"), fmt.Sprintf("%d (+%d)", now, now-requests), f.Number("total_connections_received"), child(f))
		requests = now
		if err := t.Sleep(interval); err != nil {
			return err
		}
	}
}

// child says what the server does beside serving clients.
func child(f client.Info) string {
	var does []string
	if f.Number("rdb_bgsave_in_progress") != 0 {
		does = append(does, "SAVE")
	}
	if f.Number("aof_rewrite_in_progress") != 0 {
		does = append(does, "AOF")
	}
	if f.Number("loading") != 0 {
		does = append(does, "LOAD")
	}
	return strings.Join(does, "+")
}
