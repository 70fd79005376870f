package container

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"kvorum/config"
	testneed "kvorum/internal/need"
)

// entryVariable makes the test binary the entry point. It runs a script in the place of the server.
const entryVariable = "KVORUM_TEST_ENTRY"

func TestMain(m *testing.M) {
	script := os.Getenv(entryVariable)
	if script == "" {
		os.Exit(m.Run())
	}
	os.Exit(Main("entrypoint.sh", os.Args[1:], func([]string, bool, func(*config.Config, func(string) error) error) int {
		fmt.Println(syscall.Exec("/bin/sh", []string{"sh", "-ec", script}, os.Environ()))
		return 1
	}))
}

// layout is a container's files, and what its server does with them.
type layout struct {
	name    string
	prepare string // a script that runs in the volume, with umask 022; ../etc is a second directory of root
	command string
	server  string // a script that runs in the place of the server
	want    string // its output
}

// enterEach runs the entry point on each layout.
func enterEach(t *testing.T, layouts []layout) {
	top, err := os.MkdirTemp("", "entry") // unlike t.TempDir, other users can reach it
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(err)
	t.Cleanup(func() { os.RemoveAll(top) })
	must(os.Chmod(top, 0o755))
	self, err := os.Open("/proc/self/exe")
	must(err)
	defer self.Close()
	entry, err := os.Create(filepath.Join(top, "entry"))
	must(err)
	_, err = io.Copy(entry, self)
	must(err)
	must(entry.Chmod(0o755))
	must(entry.Close())
	for i, l := range layouts {
		script := fmt.Sprintf("umask 022; mkdir -p %d/data %[1]d/etc; cd %[1]d/data; chmod 777 .\n%s\nexec %s %s", i, l.prepare, entry.Name(), l.command)
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir, cmd.Env = top, []string{"PATH=" + os.Getenv("PATH"), entryVariable + "=" + l.server}
		var problems strings.Builder
		cmd.Stderr = &problems
		out, err := cmd.Output()
		if have := strings.Join(strings.Fields(string(out)), " "); err != nil || have != l.want {
			t.Errorf("%s: have %q, want %q: %v\n%s", l.name, have, l.want, err, &problems)
		}
	}
}

func TestEntryPointStartsOnTheVolumesOfTheOfficialImages(t *testing.T) {
	probe := t.TempDir()
	if os.Getuid() != 0 || os.Chown(probe, 1000, 1000) != nil || exec.Command("unshare", "--setuid", "1000", "--setgid", "1000", "test", "-x", os.TempDir()).Run() != nil {
		testneed.Missing(t, "root and unshare to change owners and become another user")
	}
	const save = "cat dump.rdb; touch temp; mv -f temp dump.rdb; id -u"
	enterEach(t, []layout{
		{"new volume", "chmod 755 .", "", "touch dump.rdb; id -u", "999"},
		{"volume of Bitnami", "touch dump.rdb; chown 1001:1001 dump.rdb", "", save, "1001"},
		{"backup of another owner", "chmod 755 .; chown 999 .; touch dump.rdb; chown 1000 dump.rdb; chmod 600 dump.rdb", "", save, "999"},
		{"files without permissions", "touch dump.rdb; chmod 0 dump.rdb .", "", save, "999"},
		{"AOF of several owners", "mkdir appendonlydir; touch appendonlydir/a appendonlydir/b; chown 5 appendonlydir/a; chown 6 appendonlydir/b", "",
			"echo >>appendonlydir/a; echo >>appendonlydir/b; touch appendonlydir/c; id -u", "6"},
		{"private files in the volume", "mkdir -m 700 db; touch redis.conf users.acl log; chmod 600 *.*",
			"redis-server redis.conf --aclfile ../users.acl --logfile log --dir db",
			"cat redis.conf users.acl; echo >>log; touch db/dump.rdb; id -u", "999"},
		{"files that are named before dir", "mkdir db; touch db/users.acl db/log; chmod 600 db/*", "--aclfile users.acl --logfile log --dir db",
			"cat db/users.acl; echo >>db/log; id -u", "999"},
		{"links within the volume", "mkdir -m 700 v1 v1/db v1/aof; touch v1/a.conf v1/data v1/aof/a; chmod 600 v1/a.conf v1/data v1/aof/a; " +
			"ln -s v1/a.conf v1/db .; ln -s ../data v1/db/dump.rdb; ln -s $PWD/v1/aof v1/db/appendonlydir", "a.conf --dir db",
			"cat a.conf db/dump.rdb; echo >>db/appendonlydir/a; touch db/temp db/appendonlydir/b; id -u", "999"},
		{"names that look like patterns", "mkdir 'db[1]'; touch 'db[1]/d*' 'db[1]/do'; chmod 600 db*/*", "--dir 'db[1]' --dbfilename 'd*'",
			"stat -c %u 'db[1]/d*' 'db[1]/do'", "999 0"},
		{"configuration in a private directory", "mkdir -m 700 conf; touch conf/a.conf conf/other", "conf/a.conf", "cat conf/a.conf; stat -c %u conf/*", "0 0"},
		{"files of other programs", "chown 1000 .; mkdir -m 700 pg; touch pg/base redis.conf backup.sh; chown -R 70 pg", "redis.conf",
			"stat -c %u pg redis.conf backup.sh; id -u", "70 0 0 1000"},
		{"backup that the server does not load", "chmod 755 .; chown 1000 .; touch old.rdb; chown 5 old.rdb", "", "stat -c %u old.rdb; id -u", "5 1000"},
		{"backup in dir", "mkdir db; chown 999 db; touch db/old.rdb; chown 1000 db/old.rdb", "--dir db", "stat -c %u db db/old.rdb; id -u", "999 1000 999"},
		{"data under other names", "mkdir db; touch db/data; chmod 600 db/data", "--dir db --dbfilename data", "cat db/data; touch db/temp; id -u", "999"},
		{"private files of a start as root", "mkdir db db/appendonlydir; cd db; touch syncgroup-1.json syncgroup-1.json.new nodes.conf.newest nodes.conf.tmp " +
			"temp-1.rdb temp-diverged-1.aof appendonlydir/appendonly.aof.history ../a.conf ../a.conf.temp-1; chmod -R go= ..; cd ..", "a.conf --dir db",
			"cat a.conf* db/*.* db/appendonlydir/*; echo >db/syncgroup-1.json.new; id -u", "999"},
		{"group file under another name", "touch group; chmod 600 group", "--min-sync-file group", "cat group; id -u", "999"},
		{"group file of another server", "touch syncgroup-2.json; chown 5 syncgroup-2.json", "", "stat -c %u syncgroup-2.json", "5"},
		{"root with dir elsewhere", "export SKIP_DROP_PRIVS=1", "--dir ../etc", "umask", "0022"},
		{"dir of another user elsewhere", "chown 1000 ../etc", "--dir ../etc", "touch ../etc/dump.rdb; id -u", "1000"},
		{"link out of the volume", "touch ../etc/secret; chmod 600 ../etc/secret; ln -s ../etc/secret dump.rdb; ln -s ../etc/secret redis.conf", "redis.conf",
			"stat -c %u ../etc/secret", "0"},
		{"paths out of the volume", "touch ../etc/secret; chmod 600 ../etc/secret; ln -s ../etc appendonlydir; echo include ../etc/secret >a.conf",
			"a.conf --dir ../etc --dbfilename secret", "stat -c %u ../etc ../etc/secret", "0 0"},
		{"private configuration", "touch ../etc/redis.conf; chmod 600 ../etc/redis.conf; chmod 700 ../etc", "../etc/redis.conf", "cat ../etc/redis.conf; id -u", "999"},
		{"readable configuration", "touch ../etc/redis.conf", "../etc/redis.conf", "stat -c %u ../etc ../etc/redis.conf", "0 0"},
		{"key of the official user", "chown 1000 .; touch ../etc/key; chown 999 ../etc/key; chmod 600 ../etc/key", "--tls-key-file ../etc/key",
			"cat ../etc/key; touch dump.rdb; id -u", "999"},
		{"Sentinel with a file of the host", "touch ../etc/s.conf; chown 1000 ../etc/s.conf", "redis-sentinel ../etc/s.conf", "echo >>../etc/s.conf; id -u", "999"},
		{"Sentinel that logs where only root may", "echo logfile ../etc/log >../etc/s.conf", "redis-server ../etc/s.conf --sentinel", "touch ../etc/log; id -u", "0"},
		{"SKIP_FIX_PERMS", "touch dump.rdb; export SKIP_FIX_PERMS=1", "", "stat -c %u . dump.rdb; id -u", "0 0 999"},
	})
}

func TestOnlyNewDataDirectoriesArePrivate(t *testing.T) {
	layouts := []layout{
		{name: "new", prepare: "touch redis.conf", command: "redis.conf", want: "0077"},
		{name: "private since its first start", prepare: "touch dump.rdb; chmod 600 dump.rdb", want: "0077"},
		{name: "existing RDB file", prepare: "touch dump.rdb", want: "0022"},
		{name: "existing AOF", prepare: "mkdir appendonlydir", want: "0022"},
		{name: "existing under other names", prepare: "mkdir db; touch db/data; echo dir db >a.conf", command: "a.conf --dbfilename data", want: "0022"},
		{name: "existing Sentinel", prepare: "touch s.conf", command: "redis-sentinel s.conf", want: "0022"},
		{name: "chosen umask", prepare: "umask 027", want: "0027"},
		{name: "another command", command: "sh -c umask", want: "0077"},
		{name: "Bitnami", prepare: "export ALLOW_EMPTY_PASSWORD=yes", want: "0022"},
	}
	for i := range layouts {
		layouts[i].server, layouts[i].prepare = "umask", "export SKIP_DROP_PRIVS=1\n"+layouts[i].prepare
	}
	enterEach(t, append(layouts, layout{
		name: "log file and PID file", prepare: "export SKIP_DROP_PRIVS=1; mkdir db", command: "--logfile log --pidfile ../pid --dir db",
		server: "echo >>db/log; echo >pid; touch db/dump.rdb; stat -c %a db/log pid db/dump.rdb", want: "644 644 600",
	}))
}
