package host

// The user monitor is for exporters and monitoring agents. It has no keys, and no CONFIG GET, which shows passwords.

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"kvorum/base/vfs"
)

const (
	monitorUser laterDefault = "monitor-user"

	monitorConnectionFile = "monitor.connection"
	monitorDirective      = "user monitor"

	monitorRules       = "+ping +info +role +client|setname +client|setinfo +client|list"
	monitorServerRules = monitorRules + " +select +dbsize +time +lastsave +slowlog|get +slowlog|len +latency|latest +latency|history " +
		"+latency|histogram +memory|stats +cluster|info +cluster|nodes +cluster|slots +cluster|shards " +
		"+cluster|getslotmigrations +pubsub|numsub +subscribe &__sentinel__:hello" // for kvorum status and the dashboard
	monitorSentinelRules = monitorRules + " +sentinel|ckquorum +sentinel|get-master-addr-by-name +sentinel|master +sentinel|masters " +
		"+sentinel|myid +sentinel|replicas +sentinel|sentinels +sentinel|slaves"
)

func monitorRulesOf(s service) string {
	if s.program == sentinel {
		return monitorSentinelRules
	}
	return monitorServerRules
}

func (r renderer) monitor(t *text, s service) {
	if r.hasDefault(monitorUser) {
		t.user("monitor", r.Passwords.Monitor, monitorRulesOf(s))
	}
}

// ensureMonitorPassword derives the password from all other ones, so that each copy of the directory adopts the same.
func (p *project) ensureMonitorPassword() {
	if all := &p.Passwords; p.hasDefault(monitorUser) && all.Monitor == "" {
		all.Monitor = fmt.Sprintf("%.16X", sha256.Sum256([]byte(p.ID+all.Admin+all.App+all.Replication+all.Sentinel+all.Proxy)))
	}
}

func (p *project) monitorConnection() file {
	return file{monitorConnectionFile, p.connection("monitor", p.Passwords.Monitor, authorityCert)}
}

// dropMonitorConnection deletes the file of a declined user, unless it is the operator's own.
func (p *project) dropMonitorConnection(dir directory) error {
	live, _ := dir.read(monitorConnectionFile) // it is usually missing
	if p.hasDefault(monitorUser) || p.Passwords.Monitor == "" || !strings.Contains(live, p.Passwords.Monitor) {
		return nil
	}
	return vfs.Gone(os.Remove(filepath.Join(dir.path, monitorConnectionFile)))
}

// spareOwnMonitor takes the generated user out of the next file of each service that runs with the operator's user of that name, which
// may come from ACL SETUSER, kvorum shared or an included file. One in the file itself also survives the merge.
func (s *session) spareOwnMonitor(former, next []file) {
	for _, own := range s.own() {
		definesUser := func(f file) bool { return f.Name == own.file() && linesOf(f.Text, monitorDirective) != "" }
		at := slices.IndexFunc(next, definesUser)
		if at < 0 || !s.hasDefault(monitorUser) || slices.ContainsFunc(former, definesUser) || !s.active(own) {
			continue
		}
		users, _ := s.at(own.address())("ACL", "LIST") // empty after an error
		running := ""
		for _, user := range users.Elems {
			running += linesOf(string(user.Str), monitorDirective)
		}
		if running != "" && userRules(running) != valueOf(next[at].Text, monitorDirective) {
			s.say("Warning: %s has its own user monitor, which stays, so %s does not work there. See kvorum init --decline %s.",
				own.unit(), monitorConnectionFile, monitorUser)
			next[at].Text = withLines(next[at].Text, monitorDirective, "")
		}
	}
}
