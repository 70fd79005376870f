package up

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/nodeinfo"
	"kvorum/client"
)

// occupant says what listens on ports that the deployment in dir needs. It sends no password, because the program may be anybody's.
func occupant(d *deployment, dir string, used []int) string {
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
	occupant := node{spec: nodes[first]}
	defer occupant.health.close()
	info, err := client.AskStatus(occupant.ask, "server")
	named := func(owner string) string {
		return fmt.Sprintf("a running kvorum deployment (%s) %s", command("status", "--dir", owner), listens)
	}
	if err != nil { // a password or TLS keeps the server from telling
		if owner := ownerOf(nodes[first].port, dir); owner != "" {
			return named(owner)
		}
	}
	switch {
	case err != nil && refusesLogin(err.Error()):
		return "a server that requires a password " + listens
	case info.Product != nodeinfo.Kvorum:
		return "another program " + listens
	}
	if file := info.ConfigFile; filepath.IsAbs(file) {
		owner := filepath.Dir(filepath.Dir(file))
		if pid, _ := runningAs(owner); pid != 0 { // after an error it counts as a server of its own
			return named(owner)
		}
	}
	return fmt.Sprintf("a running kvorum (process %d) %s", info.PID, listens)
}

// ownerOf returns the directory of another running deployment that has a node on a port, or "". It searches the default location and
// the siblings of dir.
func ownerOf(port int, dir string) string {
	parents := []string{filepath.Dir(dir)}
	if base, err := home(); err == nil {
		parents = append(parents, base)
	}
	for _, parent := range parents {
		entries, _ := os.ReadDir(parent) // what cannot be read is not named
		for _, e := range entries {
			other := filepath.Join(parent, e.Name())
			if other == dir || processOf(filepath.Join(other, strconv.Itoa(port))) == "" {
				continue
			}
			if pid, _ := runningAs(other); pid != 0 { // after an error it counts as stopped
				return other
			}
		}
	}
	return ""
}
