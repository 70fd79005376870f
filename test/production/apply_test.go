package production

import (
	"flag"
	"strings"
	"testing"
)

var tarball = flag.String("tarball", "", "the tarball with the binary of the hosts' package")

// The hosts have the tarball and their own data directory, and c is behind a jump host.
func TestApply(test *testing.T) {
	t := newTrial(test)
	t.empty("a b c")
	t.copyIn("desk", *tarball, "kvorum.tar.gz")
	t.run(`printf 'Host c\n ProxyJump b\n' >.ssh/config; chmod 600 .ssh/config
		kvorum init cluster shop --hosts a,b,c --maxmemory 100mb --data-dir /srv/data; cp -r shop stale`)
	t.refuses(applyAll, "Add --package")
	t.Log(t.run("echo yes | kvorum apply shop --package kvorum.tar.gz"))
	t.refuses(applyAll+" --package kvorum_*.deb", "the tarball")
	t.startApplications()

	t.Log("== A run is killed in a restart, and two operators repeat it at once")
	out := t.run(`kvorum init cluster shop --maxmemory 200mb; : >out; ` + applyAll + ` >out &
		until grep -q Stopping out; do kill -0 $!; sleep 0.01; done; kill -9 $!
		` + applyAll + ` & ` + applyAll + `; wait $!`)
	if !strings.Contains(out, "Waiting for another") || strings.Count(out, "Stopping") != 2 || strings.Count(out, "Nothing to change") != 1 {
		t.Fatal(out)
	}
	t.audit(false)
	t.refuses("kvorum init cluster stale --renew; kvorum apply stale --yes", "--revert")

	t.Log("== A host is off")
	t.power("kill", "a")
	t.refuses("kvorum init cluster shop --renew; "+applyAll, "Nothing was changed")
	t.refuses(applyAll+" --skip a", "no step is left")
	t.power("boot", "a")
	t.eventually("kvorum status")

	t.Log("== sudo asks for a password")
	t.run(`for host in a c; do ssh $host 'echo ops:sesame | sudo chpasswd; sudo sed -i s/NOPASSWD:// /etc/sudoers.d/ops'; done`)
	t.refuses("echo wrong | "+applyAll, "valid password")
	t.prints("echo sesame | "+applyAll, "[1/1] a: update host.key, host.crt")
	t.audit(false)
	t.run(`for host in a b c; do ssh $host '! ls -d /run/kvorum-* /var/lib/kvorum-* ~/* /tmp/*kvorum* 2>/dev/null | grep -Ev "lock$|deb$|systemd-private"'; done`)
}

func TestWitnessPage(test *testing.T) {
	for _, name := range []string{"sync", "async"} {
		test.Run(name, func(test *testing.T) {
			t := newTrial(test)
			t.sync = name == "sync"
			t.readPage("witness.md")
			t.follow("Install")
			t.startApplications()
			t.Log(t.run("for host in a b c; do ssh $host 'sudo dpkg -i kvorum_*.deb'; done >/dev/null; " + applyAll + " >out; cat out; grep -c Stopping out | grep -x 3"))
			t.audit(false)
			t.reboot("b")

			t.lead("a")
			t.power("kill", "a")
			t.audit(!t.sync)
			t.power("replace", "d")
			for _, heading := range []string{"Replace a host", "Turn on synchronous replication", "Turn the witness into a data host"} {
				t.follow(heading)
			}
			t.copyIn("desk", *released, "released.deb")
			t.rollBack("b c d")
		})
	}
}
