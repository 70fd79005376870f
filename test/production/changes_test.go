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
	t.run("sudo install -o kvorum -m 600 shop/app_proxy/* /etc/kvorum; sudo systemctl reload kvorum-proxy@shop-app")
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

	function, _, _ := strings.Cut(blocks[0], "\n")
	t.blocks[heading] = []string{function + "\n", blocks[1]}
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

// installReleased puts the released package in the place of the present one, which stays in the home directory.
func (t *trial) installReleased(host string) {
	deb, err := os.Open(*released)
	must(t.T, err)
	defer deb.Close()
	cmd := exec.Command("../../tools/hosts.sh", "run", host, "cat >released.deb && sudo dpkg --purge kvorum && sudo rm -rf /var/lib/kvorum && sudo dpkg -i released.deb")
	cmd.Stdin = deb
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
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
			t.follow("Install")
			t.startApplications()
			t.run("sudo dpkg -i kvorum_*.deb")
			t.follow("Upgrade")
			out := t.run("kvorum init " + kind + " shop >/dev/null; for host in a b c; do scp -r shop/$host $host:; ssh $host sudo kvorum host install $host; done")
			if strings.Contains(out, "host restart") {
				t.Errorf("permissions need no restart:\n%s", out)
			}
			t.reboot("a")
			t.run("kvorum init " + kind + " shop --adopt-defaults")
			t.follow("Change settings")
			t.rollBack()
		})
	}
}

// rollBack declines the defaults that the release lacks, and installs the released package as an upgrade would.
func (t *trial) rollBack() {
	t.run(`sed -i -z -E 's/,\s*"(restart-wait|spread-sooner)"//g' shop/deployment.json`)
	t.readPage("production.md")
	t.follow("Change settings")
	t.run("mv released.deb kvorum_*.deb; sudo dpkg -i kvorum_*.deb")
	t.readPage("production.md")
	t.follow("Upgrade")
	t.run(`version=$(kvorum --version | cut -d ' ' -f 2)
		for host in a b c; do kvorum cli -h $host -p 6379 INFO server | grep -F "kvorum_version:$version"; done`)
}
