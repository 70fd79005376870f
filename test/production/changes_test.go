package production

import (
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"
)

var released = flag.String("released", "", "the package of the release from which the hosts upgrade")

func (t *trial) useAppProxy() {
	t.eventually("env -u KVORUM_CONNECTION kvorum cli -u redis://app:" + t.app.Password + "@127.0.0.1:6630 GET greeting | grep -x hello")
}

func (t *trial) updateAppProxy() {
	t.run("sudo kvorum host install shop/app_proxy")
	t.useAppProxy()
}

// reboot restarts a host without kvorum host. Its master must fail over before it exits.
func (t *trial) reboot(host string) {
	t.lead(host)
	t.Log("== Reboot", host)
	handovers := "ssh " + host + ` "sudo grep -r 'Another server is the master now' /var/log/kvorum | wc -l"`
	before := t.run(handovers)
	_, _ = hosts("run", host, "sudo reboot") // the shell may end with the host
	await(t.T, "the end of "+host, func() error { _, err := hosts("boot", host); return err })
	t.eventually("kvorum status a:6379")
	if t.run(handovers) == before {
		t.Fatal("the master has exited without a failover")
	}
	t.audit(false)
}

// rotateCA restarts the applications between the page's two blocks.
func (t *trial) rotateCA() {
	const heading = "Rotate the CA"
	blocks := t.blocks[heading]
	t.run("cp shop/ca.crt old-ca.crt")
	t.blocks[heading] = blocks[:1]
	t.follow(heading)

	t.stopApplications()
	for _, w := range t.writers {
		for set := range sets { // the next writers begin with the same numbers
			must(t.T, t.reader.Del(t.Context(), w.key(set)).Err())
		}
	}
	t.startApplications()
	t.updateAppProxy()

	t.blocks[heading] = blocks[1:]
	t.follow(heading)
	t.updateAppProxy()
	t.refuses("kvorum cli --cacert old-ca.crt -h a -p 6379 PING", "certificate")
}

// changeHosts takes the hosts a to d to a synchronous deployment on b, c and d. The first attempt to remove d is killed.
func (t *trial) changeHosts() {
	t.lead("d")
	initLine, _, _ := strings.Cut(t.blocks["Remove a host"][0], "\n")
	t.run(initLine + `; scp -r shop/d d:; ssh d sudo sh -e <<'END'
		kvorum host install d >out &
		until grep -qsE 'Moving|Failing over' out; do kill -0 $!; sleep 0.01; done
		kill -9 $!
END`)
	t.follow("Remove a host")
	t.run(`ssh d '! pgrep -a kvorum && ! ls /etc/systemd/system/multi-user.target.wants | grep shop'`)
	t.follow("Turn on synchronous replication")
	t.lead("a")
	t.power("kill", "a")
	t.power("replace", "d")
	t.follow("Replace a host under a new name")
	t.updateAppProxy()
}

// loseSite destroys the hosts b, c and d, and keeps only the backup's repository. It has all writes from before a marker.
func (t *trial) loseSite() {
	t.stopApplications()
	t.run("kvorum cli -h b -p 6629 SET marker last")
	t.eventually("ssh d 'sudo rm -f m.rdb; sudo kvorum backup restore /srv/backup --rdb m.rdb --match marker && sudo grep -q marker m.rdb'")
	t.run("ssh d 'sudo systemctl kill -s STOP kvorum-backup; sudo tar -C /srv -c backup' >backup.tar")
	t.power("kill", "b", "c", "d")
	t.power("replace", "x", "y", "z")

	initLine, _, _ := strings.Cut(t.blocks["A lost site"][0], "\n")
	t.refuses(initLine+"; "+applyAll, "no backup to restore")
	t.run("ssh z sudo tar -C /srv -x <backup.tar")
	t.refuses("echo no | kvorum apply shop", "stay off")
	writers := t.writers
	t.writers = nil
	t.follow("A lost site")

	t.app.Addresses = strings.Fields(strings.NewReplacer("a:", "x:", "b:", "y:", "c:", "z:").Replace(strings.Join(t.app.Addresses, " ")))
	reader := goRedis(t.T, t.app) // with the former CA and password
	defer reader.Close()
	for _, w := range writers {
		if lost := w.findLost(t.T, reader); lost != nil {
			t.Errorf("%s, after the restore: %v", w.name, lost)
		}
	}
	t.refuses("kvorum cli --connection shop/app.connection -e FLUSHALL", "NOPERM")
	t.run("ssh z systemctl is-active kvorum-backup")
}

// copyIn copies a file of this machine into the home directory on a host.
func (t *trial) copyIn(host, from, to string) {
	file, err := os.Open(from)
	must(t.T, err)
	defer file.Close()
	cmd := exec.Command("../../tools/hosts.sh", "run", host, "cat >"+to)
	cmd.Stdin = file
	must(t.T, cmd.Run())
}

// installReleased puts the released package in the place of the present one, which stays in the home directory.
func (t *trial) installReleased(host string) {
	t.copyIn(host, *released, "released.deb")
	t.empty(host)
	t.run("ssh " + host + " sudo dpkg -i released.deb")
}

func TestUpgradeFromTheReleaseAndBack(test *testing.T) {
	for _, name := range []string{"cluster-sync", "sentinel-async", "cluster-async", "sentinel-sync"} {
		test.Run(name, func(test *testing.T) {
			t := newTrial(test)
			kind, replication, _ := strings.Cut(name, "-")
			t.cluster, t.sync = kind == "cluster", replication == "sync"
			t.readPage("production.md")
			for _, host := range append([]string{"desk"}, threeHosts...) {
				t.installReleased(host)
			}
			initLine, _, _ := strings.Cut(t.blocks["Install"][0], applyAll)
			initLine = strings.Replace(initLine, " --async", "", 1) // the release's default
			if t.sync {
				initLine = strings.Replace(initLine, "a,b,c", "a,b,c --sync", 1)
			}
			t.run(initLine + applyAll)
			t.startApplications()
			t.run("sudo dpkg -i kvorum_*.deb")
			t.follow("Upgrade")
			t.wantMode()
			t.reboot("a")
			t.run("kvorum init " + kind + " shop --adopt-defaults")
			t.follow("Change settings")
			t.wantMode()
			t.rollBack("a b c")
		})
	}
}

// dpkg replaces the unmodified configuration of the standalone server, which then has only a snapshot to begin its AOF with.
func TestPackagesServerKeepsItsDataThroughAnUpgradeAndBack(test *testing.T) {
	t := newTrial(test)
	t.installReleased("a")
	t.run(`ssh a 'kvorum cli SET snapshot 1 && sudo dpkg -i kvorum_*.deb && kvorum cli SET meanwhile 2 && sudo systemctl restart kvorum'`)
	t.run(`ssh a 'kvorum cli SET aof 3 && sudo systemctl kill -s KILL kvorum'`)
	const hasAll = `ssh a kvorum cli MGET snapshot meanwhile aof | xargs | grep -x '1 2 3'`
	t.eventually(hasAll)
	t.run(`ssh a 'sudo dpkg -i released.deb && sudo systemctl restart kvorum'`)
	t.eventually(hasAll)
}

// rollBack installs the released package as an upgrade would. The release knows all defaults, so none is declined first.
func (t *trial) rollBack(names string) {
	const rollback = applyAll + " --package released.deb"
	t.Log(t.run(rollback))
	t.prints(rollback, "Nothing to change")
	t.audit(false)
	t.run("sudo dpkg -i released.deb")
	t.run(`version=$(kvorum --version | cut -d ' ' -f 2)
		for host in ` + names + `; do kvorum cli -h $host -p 6379 INFO server | grep -F "kvorum_version:$version"; done`)
}
