package server_test

import (
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"kvorum/config"
	"kvorum/server/servertest"
)

// writeFiles makes files in a directory; a name may contain a directory.
func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// dialProcess connects to a process that listens on the socket s in dir.
func dialProcess(t *testing.T, p *process, dir string) *servertest.Conn {
	t.Helper()
	await(t, func() bool { return strings.Contains(p.stdout.Text(), "Ready to accept connections unix\n") })
	conn, err := net.Dial("unix", filepath.Join(dir, "s"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return servertest.NewConn(t, conn)
}

// A renamed command answers only to its new name, calls itself by the old name in descriptions,
// and stays renamed after CONFIG REWRITE. The expected replies are those of Valkey 7.2.7 with the
// same file.
func TestRenameCommand(t *testing.T) {
	dir := shortDir(t)
	secret := strings.Repeat("s3cret", 12)
	writeFiles(t, dir, map[string]string{"a.conf": "port 0\nunixsocket s\nrename-command config cfg\n" +
		"RENAME-COMMAND FlushAll \"\"\nrename-command get Fetch\nrename-command debug " + secret + "\nrename-command cfg CONF\n"})
	p := startProcess(t, dir, "a.conf", "--rename-command", "flushdb", "")
	c := dialProcess(t, p, dir)
	c.Want("-ERR unknown command 'config', with args beginning with: 'get' 'port' ", "config", "get", "port")
	c.Want("-ERR unknown command 'cfg', with args beginning with: 'get' ", "cfg", "get")
	c.Want("-ERR unknown command 'flushall', with args beginning with: ", "flushall")
	c.Want("-ERR unknown command 'flushdb', with args beginning with: ", "flushdb")
	c.Want("-ERR unknown command 'GET', with args beginning with: 'k' ", "GET", "k")
	c.Want("$-1", "fetch", "k")
	c.Want("$-1", "FETCH", "k")
	c.Want("-ERR wrong number of arguments for 'get' command", "fetch")
	c.Want("-ERR wrong number of arguments for 'config|get' command", "conf", "get")
	c.Want("-ERR unknown subcommand 'nosuch'. Try CONF HELP.", "conf", "nosuch")
	c.Want("*2\n  \"port\"\n  \"0\"", "conf", "get", "port")
	c.Want("-ERR DEBUG command not allowed. If the enable-debug-command option is set to \"local\", you can run it from a local connection, otherwise you need to set this option in the configuration file, and then restart the server.", strings.ToUpper(secret), "sleep", "0")
	if help := c.Do("conf", "help"); !strings.Contains(help, "+CONF <subcommand> [<arg> [value] [opt] ...]. Subcommands are:") {
		t.Errorf("help is %s", help)
	}
	if info := c.Do("command", "info", "fetch", "get", "conf|get"); !regexp.MustCompile(`(?s)^\*3\n  \*10\n    "get"\n.*\n  \$-1\n  \*10\n    "config\|get"\n`).MatchString(info) {
		t.Errorf("COMMAND INFO is %s", info)
	}
	list := c.Do("command", "list")
	if strings.Contains(list, `"flushall"`) || strings.Contains(list, `"fetch"`) || !strings.Contains(list, `"get"`) {
		t.Errorf("COMMAND LIST is %s", list)
	}
	c.Want(fmt.Sprint(":", strings.Count(list, "\n")-strings.Count(list, "|")), "command", "count")
	c.Want("*1\n  \"k\"", "command", "getkeys", "fetch", "k")
	if stats := c.Str("info", "commandstats"); !strings.Contains(stats, "cmdstat_get:calls=2,") || strings.Contains(stats, "fetch") {
		t.Errorf("the statistics are\n%s", stats)
	}
	c.Want("+OK", "conf", "rewrite")
	text, err := os.ReadFile(filepath.Join(dir, "a.conf"))
	if err != nil || !strings.Contains(string(text), "\nrename-command config cfg\nRENAME-COMMAND FlushAll \"\"\nrename-command get Fetch\n") {
		t.Errorf("the file is (%v)\n%s", err, text)
	}
}

// Lines that the server cannot obey stop the start, with Redis's error text if Redis has one.
func TestRefusedLines(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	writeFiles(t, dir, map[string]string{"inc/b.conf": "\ntimeout x\n", "inc/a.conf": "hz 1"})
	for _, test := range []struct{ text, stdout, stderr string }{
		{"rename-command nosuch x", "", "at line 1\n>>> 'rename-command nosuch x'\nNo such command in rename-command\n"},
		{"\nrename-command GET set", "", "at line 2\n>>> 'rename-command GET set'\nTarget command name already exists\n"},
		{"rename-command config|get x", "", "No such command in rename-command\n"},
		{"user alice +nosuch", "Error loading ACL rule '+nosuch' for the user named 'alice': Unknown command or category name in ACL\n", ""},
		{"loadmodule /x.so a", "", "at line 1\n>>> 'loadmodule /x.so a'\nloadmodule: modules cannot be loaded, "},
		{"module.x 1", "Module Configuration detected without loadmodule directive or no ApplyConfig call: aborting\n", ""},
		{"sentinel monitor a b 1 1", "", "sentinel directive while not in sentinel mode\n"},
		{"include nosuch", "# Fatal error, can't open config file 'nosuch': No such file or directory\n", ""},
		{"include inc", "# Fatal error, can't open config file 'inc': Is a directory\n", ""},
		{"include inc/*.conf", "", "at line 3\n>>> 'timeout x'\n"},
	} {
		writeFiles(t, dir, map[string]string{"a.conf": test.text + "\nport 0\n"})
		p := startProcess(t, dir, "a.conf")
		if code := p.exit(t); code != 1 {
			t.Errorf("%q: exit status %d", test.text, code)
		}
		if !strings.Contains(p.stdout.Text(), test.stdout) || !strings.Contains(p.stderr.Text(), test.stderr) {
			t.Errorf("%q: stdout\n%s\nstderr\n%s", test.text, p.stdout.Text(), p.stderr.Text())
		}
	}
}

// Configuration files include other files, relative to the working directory, which the directive
// dir may change in between. A directive without effect is logged once, also if CONFIG SET sets
// it.
func TestIncludesAndNotices(t *testing.T) {
	dir := shortDir(t)
	writeFiles(t, dir, map[string]string{
		"a.conf":            "port 0\nunixsocket s\ntcp-keepalive 1\nINCLUDE 'conf.d/*.conf'\nlfu-log-factor 14\n",
		"conf.d/1.conf":     "tcp-keepalive 11\ninclude more.conf",
		"conf.d/2.conf":     "lfu-log-factor 12\ninclude nosuch*\n",
		"conf.d/.3.conf":    "garbage\n",
		"conf.d/dir.conf/x": "garbage\n",
		"more.conf":         "lfu-decay-time 5\nactivedefrag yes\n",
	})
	p := startProcess(t, dir, "a.conf")
	c := dialProcess(t, p, dir)
	c.Want("*6\n  \"tcp-keepalive\"\n  \"11\"\n  \"lfu-log-factor\"\n  \"14\"\n  \"lfu-decay-time\"\n  \"5\"",
		"CONFIG", "GET", "tcp-keepalive", "lfu-log-factor", "lfu-decay-time")
	for range 2 {
		c.Want("+OK", "CONFIG", "SET", "activerehashing", "no", "lfu-log-factor", "3")
	}
	c.Want("+OK", "CONFIG", "SET", "activerehashing", "yes")
	c.Want("+OK", "CONFIG", "SET", "activedefrag", "no", "jemalloc-bg-thread", "no") // the log gets the lines of this command last
	await(t, func() bool { return strings.Contains(p.stdout.Text(), "jemalloc-bg-thread") })
	log := p.stdout.Text()
	for _, line := range []string{"The directive activedefrag has no effect: ", "The directive activerehashing has no effect: "} {
		if n := strings.Count(log, line); n != 1 {
			t.Errorf("%q is logged %d times in\n%s", line, n, log)
		}
	}
}

// DEBUG CONFIG-REWRITE-FORCE-ALL writes every directive. A server that starts with the file has
// the same values.
func TestRewriteForceAll(t *testing.T) {
	s := servertest.Start(t, "lfu-log-factor 12")
	c := s.Dial()
	c.Want("+OK", "CONFIG", "SET", "lfu-decay-time", "3", "requirepass", "x y")
	c.Want("+OK", "DEBUG", "CONFIG-REWRITE-FORCE-ALL")
	text, err := os.ReadFile(s.File)
	if err != nil {
		t.Fatal(err)
	}
	for d := range config.Directives {
		isSet := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(d.Name) + ` `).Match(text)
		if unset := d.Flags&config.EmptyIsUnset != 0 || d.Name == "bind" || d.Name == "replicaof"; !isSet && !unset {
			t.Errorf("%s is missing", d.Name)
		}
	}
	cfg := config.New(config.Options{})
	if err := cfg.Load(text, config.Loader{Extra: func(config.Line) error { return nil }}); err != nil {
		t.Fatal(err)
	}
	if cfg.Int("lfu-decay-time") != 3 || cfg.Int("lfu-log-factor") != 12 || cfg.String("requirepass") != "x y" {
		t.Errorf("the file is\n%s", text)
	}
}

// The configuration file of this repository starts a server with all defaults. The log names no
// directive without effect: the defaults describe what the server does.
func TestOwnFileStarts(t *testing.T) {
	dir := shortDir(t)
	file, err := filepath.Abs("../kvorum.conf")
	if err != nil {
		t.Fatal(err)
	}
	p := startProcess(t, dir, file, "--port", "0", "--unixsocket", "s")
	c := dialProcess(t, p, dir)
	c.Want("*2\n  \"maxmemory-policy\"\n  \"noeviction\"", "CONFIG", "GET", "maxmemory-policy")
	if log := p.stdout.Text(); strings.Contains(log, "has no effect") {
		t.Errorf("the log is\n%s", log)
	}
}

// A file in the style of Redis 6 and earlier works: old names, quotes, capitals, line ends of
// another system.
func TestOldFileStarts(t *testing.T) {
	dir := shortDir(t)
	text := `# redis 6
PORT 0
unixsocket "s"
daemonize no
save 900 1
save 300 10
stop-writes-on-bgsave-error yes
slave-serve-stale-data yes
slave-read-only yes
repl-ping-slave-period 11
slave-priority 90
min-slaves-to-write 0
min-slaves-max-lag 12
slave-lazy-flush no
appendfilename "appendonly.aof"
lua-time-limit 4000
lua-replicate-commands yes
cluster-slave-validity-factor 9
cluster-slave-no-failover no
hash-max-ziplist-entries 511
hash-max-ziplist-value 63
list-max-ziplist-entries 512
list-max-ziplist-value 64
list-max-ziplist-size -1
zset-max-ziplist-entries 127
zset-max-ziplist-value 63
client-output-buffer-limit normal 0 0 0
client-output-buffer-limit slave 256mb 64mb 60
client-output-buffer-limit pubsub 32mb 8mb 60
slave-announce-ip 10.0.0.1
slave-announce-port 1234
aof-rewrite-incremental-fsync yes
notify-keyspace-events ""
`
	writeFiles(t, dir, map[string]string{"redis.conf": strings.ReplaceAll(text, "\n", "\r\n")})
	p := startProcess(t, dir, "redis.conf")
	c := dialProcess(t, p, dir)
	for name, want := range map[string]string{
		"save": "900 1 300 10", "slave-priority": "90", "replica-priority": "90", "repl-ping-replica-period": "11",
		"busy-reply-threshold": "4000", "hash-max-listpack-entries": "511", "zset-max-ziplist-value": "63",
		"list-max-listpack-size": "-1", "replica-announce-ip": "10.0.0.1", "cluster-slave-validity-factor": "9",
	} {
		c.Want(fmt.Sprintf("*2\n  %q\n  %q", name, want), "CONFIG", "GET", name)
	}
}

// CONFIG REWRITE keeps the permissions of a file that only the server may read, because it may
// contain a password. A file that cannot be written stays unchanged, and the client gets an
// error.
func TestRewriteKeepsPermissions(t *testing.T) {
	s := servertest.Start(t)
	c := s.Dial()
	if err := os.Chmod(s.File, 0o600); err != nil {
		t.Fatal(err)
	}
	c.Want("+OK", "CONFIG", "SET", "requirepass", "secret")
	c.Want("+OK", "CONFIG", "REWRITE")
	info, err := os.Stat(s.File)
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info.Mode(), err)
	}
	entries, err := os.ReadDir(filepath.Dir(s.File))
	if err != nil || len(entries) != 2 { // the configuration file and the socket
		t.Errorf("%v are left (%v)", entries, err)
	}
	if err := os.RemoveAll(s.File); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(s.File, 0o755); err != nil {
		t.Fatal(err)
	}
	c.Want("-ERR Rewriting config file: Is a directory", "CONFIG", "REWRITE")
	c.Want("-ERR CONFIG-REWRITE-FORCE-ALL failed: Is a directory", "DEBUG", "CONFIG-REWRITE-FORCE-ALL")
	if !strings.Contains(s.Log.String(), "# CONFIG REWRITE failed: Is a directory\n") {
		t.Errorf("the log is\n%s", s.Log.String())
	}
}

// Every directive that has an effect, according to the table of directives, is named somewhere in
// the code: a directive that does nothing must have a reason in the table.
func TestEffectiveDirectivesAreRead(t *testing.T) {
	var source strings.Builder
	err := filepath.WalkDir("..", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") || strings.HasPrefix(file, "../config/") {
			return err
		}
		b, err := os.ReadFile(file)
		source.Write(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	ownGetter := map[string]string{ // directives that are not read by name
		"dir": "Chdir:", "latency-tracking-info-percentiles": ".Percentiles()", "save": ".SavePoints()", "replicaof": ".ReplicaOf()",
		"client-output-buffer-limit": ".OutputLimits()", "oom-score-adj-values": ".OOMScoreValues()",
		"rdb-version": ".RDBVersion()", "compatible-with": ".CompatibleWith()",
	}
	for d := range config.Directives {
		use := fmt.Sprintf("%q", d.Name)
		if getter := ownGetter[d.Name]; getter != "" {
			use = getter
		}
		if d.Effective() && !strings.Contains(source.String(), use) {
			t.Errorf("nothing acts on %s", d.Name)
		}
	}
}

// Redis 7 has rewritten a file of Redis 6.0, and the password is there only as a hash. Clients
// can log in and use keys, but no channels, as in Redis 7. CONFIG REWRITE keeps the user. The
// expected replies are those of Valkey 7.2.7.
func TestUserOfRewrittenFile(t *testing.T) {
	dir := shortDir(t)
	const line = "user default on sanitize-payload #2c26b46b68ffc68ff99b453c1d30413413422d706483bfa0f98a5e886266e7ae ~* resetchannels +@all"
	writeFiles(t, dir, map[string]string{"a.conf": "port 0\nunixsocket s\nsave ''\n" + line + "\n"})
	c := dialProcess(t, startProcess(t, dir, "a.conf"), dir)
	c.Want("-NOAUTH Authentication required.", "get", "k")
	c.Want("-WRONGPASS invalid username-password pair or user is disabled.", "auth", "bar")
	c.Want("+OK", "auth", "foo")
	c.Want("$-1", "get", "k")
	for _, request := range [][]string{{"publish", "c", "m"}, {"spublish", "c", "m"}, {"subscribe", "c"}, {"psubscribe", "c"}, {"ssubscribe", "c"}} {
		c.Want("-NOPERM No permissions to access a channel", request...)
	}
	c.Want("*0", "pubsub", "channels")
	c.Want("+OK", "multi")
	c.Want("-NOPERM No permissions to access a channel", "publish", "c", "m")
	c.Want("-EXECABORT Transaction discarded because of previous errors.", "exec")
	c.Want("+OK", "config", "rewrite")
	if text, err := os.ReadFile(filepath.Join(dir, "a.conf")); err != nil || !strings.Contains(string(text), "\n"+line+"\n") {
		t.Errorf("the file is (%v)\n%s", err, text)
	}
	c.Want("+OK", "config", "set", "requirepass", "bar")
	c.Want("-WRONGPASS invalid username-password pair or user is disabled.", "auth", "foo")
	c.Want("+OK", "auth", "bar")
}

func TestAOFWithACommandThatIsRenamedNamesTheDirective(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	flags := []string{"--port", "0", "--unixsocket", "s", "--appendonly", "yes", "--rename-command", "RESTORE", ""}
	p := startProcess(t, dir, flags...)
	c := dialProcess(t, p, dir)
	c.Want(":1", "BF.ADD", "filter", "a")
	c.Want(":1", "COPY", "filter", "copy")
	c.Send("SHUTDOWN")
	p.exit(t)
	p = startProcess(t, dir, flags...)
	if code := p.exit(t); code != 1 || !strings.Contains(p.stdout.Text(), "rename-command hides RESTORE") {
		t.Errorf("status %d: %s", code, p.stdout.Text())
	}
	dialProcess(t, startProcess(t, dir, flags[:6]...), dir).Want(":1", "BF.EXISTS", "copy", "a")
}
