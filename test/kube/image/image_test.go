// Package image starts the container images as Docker would, with the command lines, variables and volumes that people have
// for the official images and for Bitnami's.
package image

import (
	"context"
	"crypto/x509"
	"debug/elf"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"

	"kvorum/certs"
	"kvorum/internal/child"
	"kvorum/internal/wait"
	"kvorum/test/kube/box"
)

func TestMain(m *testing.M) { box.Main(m) }

func unpacked(suffix string) func() (*box.Image, error) {
	return sync.OnceValues(func() (*box.Image, error) { return box.Unpack(os.Getenv("KVORUM_IMAGE_TAG") + suffix) })
}

var plainImage, bashImage = unpacked("-" + runtime.GOARCH), unpacked("-bash-" + runtime.GOARCH)

// engine is a network on which containers find each other by their names, as with Docker Compose.
type engine struct {
	*testing.T
	net   *box.Network
	hosts sync.Map // name → netip.Addr
}

func newEngine(t *testing.T) *engine {
	t.Parallel()
	e := &engine{T: t}
	e.net = box.NewNetwork(t, "invalid", func(name string) []netip.Addr {
		if a, ok := e.hosts.Load(name); ok {
			return []netip.Addr{a.(netip.Addr)}
		}
		return nil
	})
	return e
}

// volume returns a new directory with an owner and a mode.
func (e *engine) volume(owner int, mode os.FileMode) string {
	dir := e.TempDir()
	e.must(os.Chown(dir, owner, owner))
	e.must(os.Chmod(dir, mode))
	return dir
}

// file returns a new file that everybody may read.
func (e *engine) file(text string) string {
	path := filepath.Join(e.TempDir(), "file")
	e.must(os.WriteFile(path, []byte(text), 0o644))
	return path
}

func (e *engine) must(err error) {
	e.Helper()
	if err != nil {
		e.Fatal(err)
	}
}

type container struct {
	*box.Container
	e    *engine
	host *box.Host
	log  *child.Log
}

// start starts a container on a new address. It gets a new volume at /data unless it has one.
func (e *engine) start(name string, s box.Spec) *container {
	e.Helper()
	var err error
	if s.Image == nil {
		s.Image, err = plainImage()
		e.must(err)
	}
	if !strings.Contains(fmt.Sprint(s.Mounts), " /data ") {
		s.Mounts = append(s.Mounts, box.Mount{From: e.volume(0, 0o777), To: "/data"})
	}
	s.Host, err = e.net.AddHost(name)
	e.must(err)
	e.hosts.Store(name, s.Host.Address)
	c := &container{e: e, host: s.Host, log: &child.Log{}}
	s.Log = c.log
	c.Container, err = box.Start(s)
	e.must(err)
	e.Cleanup(func() {
		c.Kill()
		s.Host.Remove()
		if e.Failed() {
			e.Logf("log of %s:\n%s", name, c.log.Tail())
		}
	})
	return c
}

// ready waits until kvorum health, without options, is content.
func (c *container) ready() *container {
	c.e.Helper()
	c.await("ready", "kvorum", "health")
	return c
}

// await waits until a command in the container prints a text.
func (c *container) await(want string, words ...string) {
	c.e.Helper()
	var out string
	wait.For(c.e, fmt.Sprintf("%q from %v", want, words), func() bool {
		if !c.Alive() {
			c.e.Fatalf("the container has ended with status %d", c.Status())
		}
		out, _ = c.Exec(context.Background(), words...)
		return out == want
	}, func() { c.e.Log(out) })
}

// want has the real redis-cli send a command from another host, and checks the last line of the reply.
func (c *container) want(want, line string) {
	c.e.Helper()
	out, _ := exec.Command("redis-cli", append([]string{"--no-auth-warning", "-h", c.host.Address.String()}, strings.Fields(line)...)...).CombinedOutput()
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	if !strings.HasPrefix(lines[len(lines)-1], want) {
		c.e.Fatalf("%s: have %q, want %q", line, out, want)
	}
}

func (c *container) stop() {
	c.e.Helper()
	c.Signal(syscall.SIGTERM)
	if c.Status() != 0 {
		c.e.Fatalf("status %d after SIGTERM", c.Status())
	}
}

func TestImagesAreForTheirProcessors(t *testing.T) {
	for arch, machine := range map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64} {
		if !strings.Contains(os.Getenv("KVORUM_IMAGE_ARCHS"), arch) {
			continue
		}
		image, err := unpacked("-bash-" + arch)()
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range []string{"/usr/local/bin/kvorum", "/bin/bash"} {
			if f, err := elf.Open(image.Root + path); err != nil || f.Machine != machine {
				t.Errorf("%s of the image for %s is not for this processor: %v", path, arch, err)
			}
		}
	}
}

// Without them, a backup could not verify the certificate of an S3 service.
func TestImageHasThePublicCAs(t *testing.T) {
	image, err := unpacked("-" + runtime.GOARCH)()
	if err != nil {
		t.Fatal(err)
	}
	if bundle, err := os.ReadFile(image.Root + "/etc/ssl/certs/ca-certificates.crt"); !x509.NewCertPool().AppendCertsFromPEM(bundle) {
		t.Errorf("the image has no CA bundle: %v", err)
	}
}

// qemu is called by its name, so the machine needs no entry in binfmt_misc.
func TestImageForTheOtherProcessorRunsUnderQemu(t *testing.T) {
	arch, emulator := "arm64", "qemu-aarch64-static"
	if runtime.GOARCH == arch {
		arch, emulator = "amd64", "qemu-x86_64-static"
	}
	qemu, err := exec.LookPath(emulator)
	if err != nil || !strings.Contains(os.Getenv("KVORUM_IMAGE_ARCHS"), arch) {
		t.Skipf("this test needs %s in ARCHS, and %s of Debian's qemu-user-static in PATH", arch, emulator)
	}
	e := newEngine(t)
	image, err := unpacked("-bash-" + arch)()
	e.must(err)
	s := box.Spec{
		Image: image, User: 1001, Command: []string{"/qemu", "/usr/local/bin/" + image.Args[0]}, Args: []string{"--appendonly", "yes"},
		// qemu 7 keeps a record of each page that a program reserves: the server's terabytes would fill the machine's memory.
		Env:    []string{"QEMU_RESERVED_VA=4G"},
		Mounts: []box.Mount{{From: qemu, To: "/qemu"}, {From: e.volume(0, 0o777), To: "/data"}},
	}
	c := e.start("other", s)
	c.await("ready", "/qemu", "/usr/local/bin/kvorum", "health")
	c.want("OK", "SET k v")
	c.want("2", "ZADD z 1.5 a 2 b")
	c.want("42", "EVAL return(6*7) 0")
	e.start("own", box.Spec{Args: []string{"--replicaof", "other", "6379"}}).ready().want("1.5", "ZSCORE z a")
	c.await("3", "/qemu", "/bin/bash", "-c", "echo $((1 + 2))")
	for _, path := range []string{"/bin/grep", "/bin/sed", "/bin/chown", "/bin/hostname", "/usr/bin/expr", "/usr/bin/timeout"} {
		if out, err := c.Exec(t.Context(), "/qemu", path, "--version"); err != nil {
			t.Errorf("%s does not run: %v: %s", path, err, out)
		}
	}
	c.stop()
	c = e.start("other", s)
	c.await("v", "/qemu", "/usr/local/bin/redis-cli", "GET", "k")
}

func TestAnyUserServesOtherMachinesAndKeepsItsData(t *testing.T) {
	e := newEngine(t)
	s := box.Spec{User: 123456, Group: 654321, Mounts: []box.Mount{{From: e.volume(0, 0o777), To: "/data"}}}
	c := e.start("a", s).ready()
	c.want("OK", "SET k v")
	c.stop()
	e.start("a", s).ready().want("v", "GET k")
}

func TestCommandLinesOfTheOfficialImages(t *testing.T) {
	e := newEngine(t)
	file := []box.Mount{{From: e.file("port 7000\nrequirepass pw\n"), To: "/etc/my.conf", ReadOnly: true}}
	for _, s := range []box.Spec{
		{Args: []string{"--port", "7000", "--requirepass", "pw"}},
		{Args: []string{"redis-server", "--port 7000", "--requirepass", "pw"}, Env: []string{"REDIS_PASSWORD=other"}},
		{Args: []string{"valkey-server", "/etc/my.conf"}, Mounts: file},
		{Args: []string{"/etc/my.conf"}, Mounts: file},
		{Env: []string{"VALKEY_EXTRA_FLAGS=--port 7000 --requirepass pw"}},
		{Command: []string{"redis-server"}, Args: []string{"--port", "7000", "--requirepass", "pw"}},
	} {
		c := e.start("a", s).ready()
		c.want("/data", "-p 7000 -a pw CONFIG GET dir")
		c.want("no", "-p 7000 -a pw CONFIG GET protected-mode")
		c.await("PONG", "valkey-cli", "-p", "7000", "--no-auth-warning", "-a", "pw", "PING")
		c.stop()
	}
	e.start("a", box.Spec{Args: []string{"--protected-mode", "yes"}}).ready().want("DENIED", "PING")
}

// The volumes are written by the real redis-server, which ends without an RDB file.
func TestVolumesWithOnlyALogAreServedByTheirOwner(t *testing.T) {
	e := newEngine(t)
	for _, v := range []struct {
		path        string
		owner, user int
		env         []string
	}{
		{"/data", 999, 999, nil}, {"/data", 0, 999, nil}, {"/data", 1001, 1001, nil},
		{"/bitnami/redis/data", 1001, 1001, []string{"ALLOW_EMPTY_PASSWORD=yes"}},
		{"/bitnami/valkey/data", 1001, 1001, []string{"ALLOW_EMPTY_PASSWORD=yes"}},
	} {
		dir := e.volume(0, 0o755)
		write := exec.Command("sh", "-ec", `redis-server --port 0 --unixsocket s --appendonly yes --save '' &
			until redis-cli -s s SET k v | grep OK; do sleep 0.02; done; redis-cli -s s SHUTDOWN; wait; chown -R $0:$0 appendonlydir`, fmt.Sprint(v.owner))
		write.Dir = dir
		e.must(write.Run())
		for _, want := range []string{"v", "w"} {
			c := e.start("a", box.Spec{Env: v.env, Mounts: []box.Mount{{From: dir, To: v.path}}}).ready()
			c.want(want, "GET k")
			c.want("OK", "SET k w")
			c.want("yes", "CONFIG GET appendonly")
			if user, err := c.User(); user != v.user {
				t.Errorf("%+v: the server runs as %d: %v", v, user, err)
			}
			c.stop()
		}
	}
}

func TestMistakesEndTheContainerWithAMessage(t *testing.T) {
	e := newEngine(t)
	for _, row := range []struct{ env, args, want string }{
		{"REDIS_PORT_NUMBER=7000", "", "ALLOW_EMPTY_PASSWORD=yes"},
		{"", "/run.sh", "ALLOW_EMPTY_PASSWORD=yes"},
		{"REDIS_PASSWORD_FILE=/missing", "", "REDIS_PASSWORD_FILE: open /missing"},
		{"REDIS_PASSWORD=p REDIS_PORT_NUMBER=tcp://10.0.0.1:6379", "", "must be a number"},
		{"REDIS_PASSWORD=p REDIS_AOF_ENABLED=perhaps", "", "REDIS_AOF_ENABLED does not fit"},
		{"REDIS_PASSWORD=p REDIS_REPLICATION_MODE=slave", "", "needs REDIS_MASTER_HOST"},
		{"REDIS_PASSWORD=p REDIS_NODES=a,b REDIS_CLUSTER_CREATOR=yes", "", "3 masters at least"},
		{"", "sh -c true", "-bash"},
	} {
		c := e.start("a", box.Spec{Env: strings.Fields(row.env), Args: strings.Fields(row.args)})
		if c.Status() == 0 || !strings.Contains(c.log.Text(), row.want) {
			t.Errorf("%+v: status %d, %s", row, c.Status(), c.log.Text())
		}
	}
}

func TestVariablesAndFilesOfBitnami(t *testing.T) {
	e := newEngine(t)
	c := e.start("a", box.Spec{
		User: 1001, Args: []string{"/opt/bitnami/scripts/redis/run.sh", "--maxmemory", "100mb"},
		Env: []string{"REDIS_PASSWORD_FILE=/run/secrets/p", "REDIS_PORT_NUMBER=7000", "REDIS_DISABLE_COMMANDS=FLUSHDB,FLUSHALL",
			"REDIS_RDB_POLICY=900#1 300#10", "REDIS_AOF_ENABLED=no", "REDIS_EXTRA_FLAGS=--timeout 77"},
		Mounts: []box.Mount{
			{From: e.file("p\"w\n"), To: "/run/secrets/p"}, {From: e.volume(1001, 0o755), To: "/bitnami"},
			{From: e.file("databases 3\n"), To: "/opt/bitnami/redis/mounted-etc/overrides.conf"},
		},
	}).ready()
	for name, want := range map[string]string{
		"dir": "/bitnami/redis/data", "save": "900 1 300 10", "appendonly": "no", "timeout": "77", "databases": "3", "maxmemory": "104857600",
	} {
		c.want(want, `-p 7000 -a p"w CONFIG GET `+name)
	}
	c.want("ERR unknown command", `-p 7000 -a p"w FLUSHALL`)
	c.want("NOAUTH", "-p 7000 PING")

	c = e.start("b", box.Spec{Mounts: []box.Mount{{From: e.file("requirepass own\n"), To: "/opt/bitnami/valkey/mounted-etc/valkey.conf"}}}).ready()
	c.want("no", "-a own CONFIG GET appendonly")
}

func TestReplicasOfBitnamiWithTLSAndASentinel(t *testing.T) {
	e := newEngine(t)
	dir := e.volume(0, 0o755)
	e.must(certs.Create(dir))
	e.must(os.Chmod(dir+"/node.key", 0o644))
	spec := func(prefix, variables string) box.Spec {
		s := box.Spec{Mounts: []box.Mount{{From: dir, To: "/tls"}}}
		for v := range strings.FieldsSeq("TLS_ENABLED=yes TLS_CERT_FILE=/tls/node.crt TLS_KEY_FILE=/tls/node.key TLS_CA_FILE=/tls/ca.crt PASSWORD=pw " + variables) {
			s.Env = append(s.Env, prefix+v)
		}
		return s
	}
	login := fmt.Sprintf("--tls --cacert %[1]s/ca.crt --cert %[1]s/node.crt --key %[1]s/node.key -a pw ", dir)
	e.start("master", spec("REDIS_", "REPLICATION_MODE=master")).ready().want("OK", login+"SET k v")
	e.start("a", spec("VALKEY_", "REPLICATION_MODE=replica PRIMARY_HOST=master PRIMARY_PASSWORD=pw")).ready().want("v", login+"GET k")

	e.must(os.WriteFile(dir+"/sentinel.conf", []byte("port 0\ntls-port 26379\ntls-replication yes\ntls-cert-file /tls/node.crt\ntls-key-file /tls/node.key\n"+
		"tls-ca-cert-file /tls/ca.crt\nsentinel resolve-hostnames yes\nsentinel monitor m master 6379 1\nsentinel auth-pass m pw\nsentinel state-file /data/state\n"), 0o644))
	e.start("sentinel", box.Spec{Args: []string{"redis-sentinel", "/tls/sentinel.conf"}, Mounts: []box.Mount{{From: dir, To: "/tls"}}}).ready()
	e.start("b", spec("REDIS_", "REPLICATION_MODE=slave SENTINEL_HOST=sentinel SENTINEL_MASTER_NAME=m")).ready().want("v", login+"GET k")
}

func TestClusterOfBitnamiFormsAndFindsItselfAtNewAddresses(t *testing.T) {
	e := newEngine(t)
	specs := make([]box.Spec, 6)
	for i := range specs {
		specs[i] = box.Spec{Env: []string{"REDIS_PASSWORD=pw", "REDIS_NODES=n0 n1 n2 n3 n4 n5"}, Mounts: []box.Mount{{From: e.volume(0, 0o777), To: "/bitnami/redis/data"}}}
	}
	specs[5].Env = append(specs[5].Env, "REDIS_CLUSTER_CREATOR=yes", "REDIS_CLUSTER_REPLICAS=1")
	for _, row := range [][2]string{{"OK", "SET %s v"}, {"v", "GET %s"}} {
		var nodes []*container
		for i, s := range specs {
			nodes = append(nodes, e.start(fmt.Sprint("n", i), s))
		}
		for _, c := range nodes[3:] {
			wait.For(t, "a replica", func() bool {
				out, _ := c.Exec(context.Background(), "redis-cli", "-a", "pw", "ROLE")
				return strings.Contains(out, "\nconnected")
			})
		}
		for _, c := range nodes {
			c.ready()
		}
		for _, key := range []string{"a", "b", "c"} { // one key of each master
			nodes[0].want(row[0], "-c -a pw "+fmt.Sprintf(row[1], key))
		}
		for _, c := range nodes {
			c.host.Unplug()
			c.Kill()
		}
	}
}

// Other containers may share the mounted file.
func TestConfigRewriteLeavesTheMountedFile(t *testing.T) {
	e := newEngine(t)
	const text = "requirepass own\ndaemonize yes\n"
	dir := e.volume(0, 0o777)
	e.must(os.WriteFile(dir+"/redis.conf", []byte(text), 0o666))
	c := e.start("a", box.Spec{Mounts: []box.Mount{{From: dir, To: "/opt/bitnami/redis/mounted-etc"}}}).ready()
	c.want("OK", "-a own CONFIG REWRITE")
	if have, err := os.ReadFile(dir + "/redis.conf"); string(have) != text {
		t.Errorf("the file has changed: %v\n%s", err, have)
	}
}

func TestImageWithBashRunsScriptsOfCharts(t *testing.T) {
	e := newEngine(t)
	image, err := bashImage()
	e.must(err)
	c := e.start("a", box.Spec{Image: image, User: 1001, Command: []string{"/bin/bash", "-c", `exec redis-server --port "$((7000 + 1))"`}}).ready()
	c.want("PONG", "-p 7001 PING")
	c.await("PONG a", "/bin/sh", "-ec", `echo "$(timeout 5 redis-cli -p 7001 ping | head -n1 | awk '{print $1}' | sed 's/x//' | grep PONG) $(hostname)"`)
}

// A container that begins as root enters its data directory, and starts anew as another user.
func TestRelativeDataDirIsEnteredOnce(t *testing.T) {
	e := newEngine(t)
	dir := e.volume(0, 0o777)
	e.start("a", box.Spec{Env: []string{"ALLOW_EMPTY_PASSWORD=yes", "REDIS_DATA_DIR=sub"}, Mounts: []box.Mount{{From: dir, To: "/data"}}}).ready()
	_, err := os.Stat(dir + "/sub/appendonlydir")
	e.must(err)
}
