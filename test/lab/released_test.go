//go:build portable

package lab

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"kvorum/client"
	"kvorum/internal/need"
)

// releasedInit has a directory for each kind, from: kvorum init KIND shop --hosts 127.0.9.1,127.0.9.2,127.0.9.3 --no-tls
// Certificates would expire. Its .gitignore is left out. This release lacks the permissions and the defaults of later ones.
const releasedInit = "../upgrade/testdata/377293a5/init"

// copyReleased gives the lab the directory of a released init, with its own addresses and roots.
func (l *Lab) copyReleased(kind string) {
	source := filepath.Join(releasedInit, kind)
	var d description
	l.Must(json.Unmarshal([]byte(l.readFile(source+"/deployment.json")), &d))
	sentinelID := func(host string) string { return fmt.Sprintf("%.20x", sha256.Sum256([]byte(d.ID+host))) }
	var pairs []string
	ip := l.App.IP()
	for _, old := range d.Hosts {
		ip = ip.Next() // as the network assigns them
		h := l.newHost(ip.String(), ip.String())
		l.Hosts = append(l.Hosts, h)
		pairs = append(pairs, old.Name, h.Name, sentinelID(old.Name), sentinelID(h.Name))
	}

	move := strings.NewReplacer(pairs...).Replace
	absolute := regexp.MustCompile(`/(etc|var/lib|var/log)/kvorum`)
	l.Must(fs.WalkDir(os.DirFS(source), ".", func(path string, e fs.DirEntry, err error) error {
		l.Must(err)
		if e.IsDir() {
			return os.Mkdir(l.Path(move(path)), 0o700)
		}
		content := move(l.readFile(filepath.Join(source, path)))
		if h := l.Host(move(filepath.Dir(path))); h != nil {
			content = absolute.ReplaceAllStringFunc(content, h.Path)
		}
		return os.WriteFile(l.Path(move(path)), []byte(content), 0o600)
	}))
}

// wantLaterPermissions checks two commands that the released files deny.
func (l *Lab) wantLaterPermissions(want bool) {
	l.T.Helper()
	handover, forApp := "replication SENTINEL FAILOVER "+Name, "app PSUBSCRIBE jobs.*"
	if l.isClustered() {
		handover, forApp = "replication CLUSTER FAILOVER", "app CLIENT LIST"
	}
	for request, services := range map[string][]*Service{handover: l.seeds(), forApp: l.Services(Server)} {
		for _, s := range services {
			if reply := s.ask("ACL DRYRUN " + request); (reply == "OK") != want {
				l.T.Fatalf("%s at %s: %s", request, s, reply)
			}
		}
	}
}

// The permissions apply without a restart, and stay through CONFIG REWRITE and a reboot.
func TestReleasedDeploymentGetsThePermissionsForAHandover(t *testing.T) {
	need.Long(t)
	runEach(t, []string{"cluster", "sentinel"}, func(l *Lab, kind string) {
		l.copyReleased(kind)
		l.Must(Install(l.Hosts...))
		data := dataset{lab: l}
		data.grow()
		rewrite := func() {
			for _, s := range l.Services(Server) {
				s.Must("CONFIG", "REWRITE")
			}
		}
		rewrite()
		l.wantLaterPermissions(false)

		l.change(nil, "")
		l.Must(Install(l.Hosts...))
		l.wantLaterPermissions(true)
		for _, s := range l.seeds() {
			s.Must("ACL", "LOG", "RESET") // of the denials under the released files
		}
		rewrite()
		l.masterHost().rebootWithHandover()
		l.wantLaterPermissions(true)
		data.grow()

		rewrite()
		l.change(nil, "--adopt-defaults")
		l.Must(Install(l.Hosts...))
		l.Must(l.Hosts[0].Run("restart"))
		for name, want := range map[string]string{"save": "", "repl-lag-target": "10", "repl-backlog-disk-size": "2147483648"} {
			if have, _, err := client.AskSetting(l.Services(Server)[0].Call, name); have != want || err != nil {
				l.Errorf("%s is %q after the adoption: %v", name, have, err)
			}
		}
	})
}
