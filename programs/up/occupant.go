package up

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"kvorum/client"
)

// occupant says what listens on ports that a deployment needs. It sends no password, because the program may be anybody's.
func occupant(d *deployment, used []int) string {
	names := make([]string, len(used))
	for i, p := range used {
		names[i] = strconv.Itoa(p)
	}
	listens := fmt.Sprintf("listens on port %s of %s", strings.Join(names, ", "), host)
	nodes := d.nodes()
	first := slices.IndexFunc(nodes, func(s spec) bool { return slices.Contains(used, s.port) })
	if first < 0 {
		return "another program " + listens
	}
	var conn healthConn
	defer conn.close()
	text, err := conn.ask(nodes[first].port, "INFO", "server")
	info := client.ParseInfo(text)
	switch {
	case err != nil && refusesLogin(err.Error()):
		return "a server that requires a password " + listens
	case info["kvorum_version"] == "":
		return "another program " + listens
	}
	if file := info["config_file"]; filepath.IsAbs(file) {
		dir := filepath.Dir(filepath.Dir(file))
		if pid, _ := runningAs(dir); pid != 0 { // after an error it counts as a server of its own
			return fmt.Sprintf("a running deployment of kvorum (%s) %s", command("status", "--dir", dir), listens)
		}
	}
	return fmt.Sprintf("a running kvorum (process %s) %s", info["process_id"], listens)
}
