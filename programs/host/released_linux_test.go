package host

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"kvorum/client"
)

// releasedInit has a directory for each kind, from: kvorum init KIND shop --hosts 127.0.9.1,127.0.9.2,127.0.9.3 --no-tls
// Certificates would expire. Its .gitignore is left out. This release lacks the permissions and the defaults of later ones.
const (
	releasedInit   = "../../test/upgrade/testdata/377293a5/init"
	releasedSubnet = "127.0.9"
)

var releasedPorts = regexp.MustCompile(`\b(6379|6380|6629|912[123]|26379)\b`)

// copyReleased gives the fleet the directory of a released init, with its own addresses, ports and roots.
func (f *fleet) copyReleased(k kind) {
	source := directory{path: filepath.Join(releasedInit, string(k))}
	var p project
	must(f.t, source.readJSON(projectFile, &p))
	move := func(text string) string {
		text = releasedPorts.ReplaceAllStringFunc(text, func(digits string) string {
			port, _ := strconv.Atoi(digits)
			return strconv.Itoa(port - defaultPort + f.port)
		})
		return strings.ReplaceAll(text, releasedSubnet, f.subnet)
	}
	sentinelID := func(host string) string { return fmt.Sprintf("%.20x", sha256.Sum256([]byte(p.ID+host))) }
	must(f.t, fs.WalkDir(os.DirFS(source.path), ".", func(path string, e fs.DirEntry, err error) error {
		must(f.t, err)
		target := filepath.Join(f.dir, "shop", move(path))
		if e.IsDir() {
			return os.Mkdir(target, 0o700)
		}
		content, err := source.read(path)
		must(f.t, err)
		host := filepath.Dir(path)
		r := f.rootOf(move(host))
		onHost := strings.NewReplacer("/etc/kvorum", r.etc(""), "/var/lib/kvorum", r.data(""), "/var/log/kvorum", r.log(""),
			sentinelID(host), sentinelID(move(host)))
		return os.WriteFile(target, []byte(onHost.Replace(move(content))), 0o600)
	}))
	for _, m := range p.Hosts {
		f.addHost(move(m.Name))
	}
}

// The permissions apply without a restart, and stay through CONFIG REWRITE and a reboot.
func TestReleasedDeploymentGetsThePermissionsForAHandover(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for whole deployments")
	}
	t.Parallel()
	for k, command := range map[kind]string{clustered: "CLUSTER FAILOVER", monitored: "SENTINEL FAILOVER shop"} {
		t.Run(string(k), func(t *testing.T) {
			f := newFleet(t)
			f.unedited = true
			f.copyReleased(k)
			must(t, installAtOnce(f.hosts))
			f.write()
			a := f.hosts[0]
			rewrite := func() {
				for _, server := range a.all(dataServer) {
					_, err := a.admin().at(server.address())("CONFIG", "REWRITE")
					must(t, err)
				}
			}
			wantPermitted := func(want bool) {
				t.Helper()
				for _, address := range a.seeds() {
					v, err := a.admin().at(address)(strings.Fields("ACL DRYRUN replication " + command)...)
					if (string(v.Str) == "OK") != want {
						t.Fatalf("%s at %s: %s, %v", command, address, v.Str, err)
					}
				}
				for _, server := range a.all(dataServer) {
					forApp := map[kind]string{clustered: "CLIENT LIST", monitored: "PSUBSCRIBE jobs.*"}[k]
					if v, err := a.admin().at(server.address())(strings.Fields("ACL DRYRUN app " + forApp)...); (string(v.Str) == "OK") != want {
						t.Fatalf("%s at %s: %s, %v", forApp, server.address(), v.Str, err)
					}
				}
			}
			rewrite()
			wantPermitted(false)

			must(t, installAtOnce(f.init(string(k))))
			wantPermitted(true)
			for _, address := range a.seeds() {
				_, err := a.admin().at(address)("ACL", "LOG", "RESET") // of the denials under the released files
				must(t, err)
			}
			rewrite()
			f.reboot(f.masterHost())
			wantPermitted(true)
			f.write()

			rewrite()
			must(t, installAtOnce(f.init(string(k)+" --adopt-defaults")))
			must(t, a.run("restart"))
			for name, want := range map[string]string{"save": "", "repl-lag-target": "10", "repl-backlog-disk-size": "2147483648"} {
				if have, _, err := client.AskSetting(a.admin().at(a.address()), name); have != want || err != nil {
					t.Errorf("%s is %q after the adoption: %v", name, have, err)
				}
			}
		})
	}
}
