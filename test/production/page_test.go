package production

import (
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"kvorum/programs/cmdline/link"
)

var onHosts = flag.Bool("hosts", false, "the test runs under tools/hosts.sh, and may replace its hosts")

const applyAll = "kvorum apply shop --yes"

var threeHosts = []string{"a", "b", "c"}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func await(t *testing.T, what string, check func() error) {
	t.Helper()
	for end, tick := time.Now().Add(3*time.Minute), time.Tick(500*time.Millisecond); ; <-tick {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("waiting for %s: %v", what, err)
		}
	}
}

func hosts(args ...string) (string, error) {
	out, err := exec.Command("../../tools/hosts.sh", args...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return string(out), err
}

// desk runs a script on the operator's machine.
func desk(script string) (string, error) {
	return hosts("run", "desk", "set -e -o pipefail; export KVORUM_CONNECTION=$PWD/shop/admin.connection\n"+script)
}

// trial is one deployment on hosts that were empty.
type trial struct {
	*testing.T
	cluster, sync bool
	blocks        map[string][]string // those that have not run, by heading

	app     link.Connection
	reader  redis.UniversalClient
	writers []*writer

	stopApplications func()
}

func newTrial(t *testing.T) *trial {
	if !*onHosts {
		t.Skip("make hosts-test runs this test")
	}
	logging.Disable()
	tr := &trial{T: t}
	tr.power("kill", "a", "b", "c", "d", "x", "y", "z")
	tr.power("replace", "desk", "a", "b", "c")
	t.Cleanup(func() {
		for _, host := range threeHosts {
			if t.Failed() {
				logs, _ := hosts("run", host, `sudo sh -c 'tail -n 15 /var/log/kvorum/shop*'`) // or why there are none
				t.Logf("%s:\n%s", host, logs)
			}
		}
	})
	return tr
}

func (t *trial) power(verb string, names ...string) {
	t.Helper()
	for _, name := range names {
		_, err := hosts(verb, name)
		must(t.T, err)
	}
}

func (t *trial) run(script string) string {
	t.Helper()
	out, err := desk(script)
	must(t.T, err)
	return out
}

func (t *trial) eventually(script string) {
	t.Helper()
	await(t.T, "a command", func() error { _, err := desk(script); return err })
}

func (t *trial) prints(script, part string) {
	t.Helper()
	if out := t.run(script); !strings.Contains(out, part) {
		t.Fatalf("%s: want %q, have:\n%s", script, part, out)
	}
}

// empty removes kvorum from hosts that belong to no deployment.
func (t *trial) empty(names string) {
	t.run("for host in " + names + "; do ssh $host 'sudo dpkg --purge kvorum && sudo rm -rf /var/lib/kvorum && sudo userdel kvorum'; done")
}

func (t *trial) refuses(script, reason string) {
	t.Helper()
	if out, err := desk(script); err == nil || !strings.Contains(out, reason) {
		t.Fatalf("%s: want a failure with %q, have:\n%s", script, reason, out)
	}
}

// readPage reads the blocks as a reader would change them for this kind of deployment.
func (t *trial) readPage(name string) {
	page, err := os.ReadFile("../../docs/ops/" + name)
	must(t.T, err)
	// The nodes are to spread their masters by themselves, but the test does not wait five minutes for it.
	afterInit := "\nsed -i 's/^cluster-spread-delay 300/cluster-spread-delay 10/' shop/*/*.conf\n"
	if !t.sync {
		afterInit = " --async" + afterInit
	}
	changes := []string{"--hosts a,b,c\n", "--hosts a,b,c" + afterInit, "witness c\n", "witness c" + afterInit, "kvorum apply shop", applyAll}
	if t.cluster {
		changes = append(changes, "init sentinel", "init cluster")
	}
	t.blocks = map[string][]string{}
	for section := range strings.SplitSeq(strings.NewReplacer(changes...).Replace(string(page)), "\n## ") {
		heading, body, _ := strings.Cut(section, "\n")
		for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(body, -1) {
			t.blocks[heading] = append(t.blocks[heading], block[1])
		}
	}
}

// follow runs the blocks below a heading. They may lose no write.
func (t *trial) follow(heading string) {
	t.Helper()
	if t.blocks[heading] == nil {
		t.Fatalf("the page has no blocks below %q", heading)
	}
	began := time.Now()
	out := t.run(strings.Join(t.blocks[heading], ""))
	t.Logf("== %s: %.0f s\n%s", heading, time.Since(began).Seconds(), out)
	if strings.Contains(out, "The plan for") {
		t.prints("kvorum apply shop --dry-run --package kvorum_*.deb", "Nothing to change")
	}
	delete(t.blocks, heading)
	t.audit(false)
}

func (t *trial) audit(mayLose bool) {
	t.Helper()
	for _, w := range t.writers {
		if lost := w.audit(t.T, t.reader); lost != nil && !mayLose {
			t.Fatalf("%s: %v", w.name, lost)
		}
	}
}

// wantMode checks that the servers of a, b and c are synchronous or not, and as many as that takes.
func (t *trial) wantMode() {
	t.Helper()
	servers, syncReplicas := 1, 0
	if t.sync {
		syncReplicas = 1
	}
	if t.cluster {
		servers = 2 + syncReplicas
	}
	t.run(fmt.Sprintf(`for host in a b c; do
			ssh $host "systemctl list-units --no-legend --state=active 'kvorum@*'" | wc -l | grep -x %d
			kvorum cli -h $host -p 6379 CONFIG GET min-sync-replicas | grep -x %d
		done`, servers, syncReplicas))
}

func (t *trial) startApplications() {
	dir := t.TempDir()
	for _, name := range []string{"ca.crt", "app.connection"} {
		must(t.T, os.WriteFile(filepath.Join(dir, name), []byte(t.run("cat shop/"+name)), 0o600))
	}
	app, err := link.ReadFile(filepath.Join(dir, "app.connection"))
	must(t.T, err)
	t.app, t.reader = app, goRedis(t.T, app)
	ctx, stop := context.WithCancel(t.Context())
	t.stopApplications = stop
	t.writers = []*writer{startGoRedis(ctx, t.T, t.reader), startIORedis(ctx, t.T, app)}
}

// lead makes a host the master of the Sentinels, so that its loss matters. In a cluster, each host has a master.
func (t *trial) lead(host string) {
	t.Helper()
	if !t.cluster {
		t.run("kvorum cli -h " + host + " -p 6379 CONFIG SET replica-priority 1")
		t.eventually(fmt.Sprintf(`kvorum cli -h %s -p 6379 ROLE | grep -x master ||
			{ kvorum status a:6379 && kvorum cli -h a -p 26379 SENTINEL FAILOVER shop COORDINATED; false; }`, host))
		t.run("kvorum cli -h " + host + " -p 6379 CONFIG SET replica-priority 100; kvorum cli -h " + host + " -p 6379 CONFIG REWRITE")
	}
	t.eventually("kvorum status a:6379")
}

// serials returns the serial numbers of the certificates on all kinds of ports.
func (t *trial) serials() (list []string) {
	ports := []string{":6379", ":6629", ":26379"}
	if t.cluster {
		ports[2] = ":6380"
	}
	for _, host := range threeHosts {
		for _, port := range ports {
			conn, err := tls.Dial("tcp", host+port, trust(t.T, t.app))
			must(t.T, err)
			list = append(list, conn.ConnectionState().PeerCertificates[0].SerialNumber.String())
			conn.Close()
		}
	}
	return list
}

func TestPage(t *testing.T) {
	for _, name := range []string{"cluster-sync", "sentinel-async", "cluster-async", "sentinel-sync"} {
		t.Run(name, func(t *testing.T) {
			tr := newTrial(t)
			tr.cluster, tr.sync = strings.HasPrefix(name, "cluster"), strings.HasSuffix(name, "-sync")
			tr.readPage("production.md")
			tr.followPage()
		})
	}
}

func (t *trial) followPage() {
	t.empty("a b")
	t.follow("Install")
	t.wantMode()
	t.startApplications()
	t.follow("Connect applications")
	t.useAppProxy()
	t.follow("Upgrade")
	t.follow("Stop a host for maintenance")
	t.reboot("b")

	for _, host := range threeHosts {
		t.lead(host)
		t.Log("== Kill", host)
		t.power("kill", host)
		t.audit(!t.sync)
		t.power("boot", host)
		t.eventually("kvorum status a:6379")
	}
	t.lead("a")
	t.Log("== The first host loses its disk, and is installed again at once")
	t.power("replace", "a")
	writers := t.writers
	t.writers = nil
	t.follow("Replace a host")
	t.writers = writers
	t.audit(!t.sync)
	t.run("kvorum cli -h a -p 6629 GET greeting | grep -x hello")

	old := t.serials()
	t.follow("Renew the certificates")
	await(t.T, "new certificates", func() error {
		if slices.ContainsFunc(t.serials(), func(serial string) bool { return slices.Contains(old, serial) }) {
			return errors.New("a port has the old one")
		}
		return nil
	})

	t.rotateCA()

	t.lead("b")
	t.run("kvorum cli -h b -p 6379 CONFIG SET slowlog-max-len 77; kvorum cli -h b -p 6379 CONFIG REWRITE")
	t.follow("Change settings")
	t.run("kvorum cli -h b -p 6379 CONFIG GET slowlog-max-len maxmemory | grep -cx -e 77 -e 1073741824 | grep -x 2")

	t.power("replace", "d")
	t.follow("Add a host")
	t.eventually("kvorum status d:6379")
	t.changeHosts()
	t.run("kvorum shared set user app -flushall") // for loseSite
	t.follow("Backup and dashboard")
	t.eventually("ssh c curl -fsS localhost:6619")
	t.run("curl -fsS b:9121/metrics b:9122/metrics")
	t.run(`for host in b c d; do if kvorum cli -h $host -p 6379 ACL LOG | grep .; then exit 1; fi; done`) // no user lacks a permission

	t.loseSite()
	t.follow("Uninstall")
	t.run(`ssh z '! pgrep -a kvorum && ! find /etc -name "kvorum*" 2>/dev/null | grep . && sudo test -d /var/lib/kvorum/shop-6379'`)
	for heading := range t.blocks {
		t.Errorf("the blocks below %q have not run", heading)
	}
}

// Each mistake is named, and the same command succeeds once it is corrected. The host c has only the binary.
func TestMistakes(test *testing.T) {
	t := newTrial(test)
	const install = "ssh a sudo kvorum host install a"
	t.run("kvorum init cluster shop --hosts a,b,c; for host in a b c; do scp -r shop/? $host:; done")
	t.refuses("ssh a kvorum host install a", "sudo")
	t.refuses("ssh a sudo kvorum host install b", "wrong host")
	t.refuses("ssh a kvorum cli SET k v; "+install, "kvorum.service has data")
	t.refuses("ssh a kvorum cli DEL k; ssh a kvorum cli CONFIG REWRITE; "+install, "modified")
	t.run("ssh a sudo systemctl disable --now kvorum; ssh a kvorum server --port 16380 --daemonize yes")
	t.refuses(install, "port 16380")
	t.run("ssh a kvorum cli -p 16380 SHUTDOWN NOSAVE; " + install)

	t.run("ssh c 'sudo cp /usr/bin/kvorum /usr/local/bin && sudo dpkg --purge kvorum && sudo rm -rf /var/lib/kvorum && sudo userdel kvorum'")
	t.run("ssh c sudo kvorum host install c")
	t.refuses("ssh a sudo systemctl stop kvorum@shop-6380; ssh b sudo kvorum host install b --timeout 1", "port 16380 of a is closed")
	t.run(install + "; kvorum status a:6379")

	t.refuses("ssh b sudo kvorum host stop; ssh c sudo kvorum host restart", "--force")
	t.run("ssh b sudo kvorum host restart; ssh c sudo kvorum host restart; kvorum status a:6379")
	t.refuses("echo nonsense | ssh a sudo tee -a /etc/kvorum/shop-6380.conf; ssh a sudo kvorum host restart", "would not start")
	t.run("kvorum status a:6379")
}

func TestAccidents(test *testing.T) {
	t := newTrial(test)
	t.readPage("production.md")
	t.follow("Install")
	t.run("kvorum shared set user app -flushall -flushdb")
	t.refuses("kvorum cli --connection shop/app.connection -e FLUSHALL", "NOPERM")

	t.run("kvorum cli -h a -p 6379 ACL SETUSER local on nopass; ssh a sudo kvorum host restart | grep 'Warning: These ACL users'")
	t.run("kvorum cli -h a -p 6379 ACL DELUSER local; kvorum cli -h a -p 6379 CONFIG REWRITE")

	t.Log("== The ssh connection breaks, without and with a terminal")
	for _, flag := range []string{"-T", "-tt"} {
		t.run(`: >out; ssh ` + flag + ` a sudo kvorum host restart >out </dev/null &
			until grep -q Stopping out; do kill -0 $!; sleep 0.01; done; kill -9 $!`)
		t.eventually(`ssh a '! pgrep -f "kvorum [h]ost"'; kvorum status a:6379`)
	}

	t.follow("Backup and dashboard")
	t.eventually("ssh c sudo kvorum backup restore /srv/backup --rdb /tmp/restored.rdb")

	t.Log("== The administrator gets another password, and so do the backup and the dashboard")
	t.run(`pids() { ssh c systemctl show --value -p MainPID kvorum-backup kvorum-dashboard | grep .; }; pids >before
		echo '>rotated' | kvorum shared set -x user admin
		for host in a b c; do kvorum cli -h $host -p 26379 ACL SETUSER admin '>rotated'; done
		sed -i 's/"admin": ".*"/"admin": "rotated"/' shop/deployment.json; kvorum init sentinel shop
		scp -r shop/c c:; ssh c sudo kvorum host install c
		if pids | grep -xFf before; then exit 1; fi; ` + applyAll)

	t.Log("== The directory is lost, and then a host")
	t.power("replace", "c")
	t.run("mv shop lost; kvorum init sentinel shop --hosts a,b,c")
	t.refuses("scp -r shop/c c:; ssh c sudo kvorum host install c", "A lost directory")
	t.run(`{ ssh a sudo cat /etc/kvorum/host.json | sed '$s/}/,/'; sed -n '/"passwords"/,/}/{s/},/}/;p}' lost/deployment.json; echo '}'; } >shop/deployment.json
		ssh a sudo cat /etc/kvorum/host-ca.crt >>shop/ca.crt
		for host in a b; do ssh $host sudo tee /etc/kvorum/host-ca.crt <shop/ca.crt; done`)
	t.follow("Renew the certificates")
	t.follow("Change settings")
	t.wantMode()
	t.run(`for host in a b c; do if kvorum cli -h $host -p 6379 ACL LOG | grep .; then exit 1; fi; done`)
}

// Four hosts in three zones. One is replaced while the other one of its zone is off.
func TestZones(test *testing.T) {
	t := newTrial(test)
	t.power("replace", "d")
	t.run(`kvorum init cluster shop --async --hosts a,b,c,d --zones x,x,y,z
		for host in a b c d; do scp -r shop/$host $host:; ssh $host sudo kvorum host install $host; done
		kvorum status a:6379 | grep 'any zone: yes'`)
	t.power("kill", "a", "b")
	t.power("replace", "a")
	t.run("scp -r shop/a a:; ssh a sudo kvorum host install a --timeout 120")
	t.power("boot", "b")
	t.run("ssh b sudo kvorum host install b; kvorum cluster spread a:6379; kvorum status a:6379")
}
