package server_test

import (
	"strings"
	"testing"
)

// A file of the official image of Redis 8.8 starts the server, which says what it lacks. Its lines survive CONFIG REWRITE.
func TestFileOfRedis88(t *testing.T) {
	dir := shortDir(t)
	lines := []string{
		"array-slice-size 8192", "lua-enable-deprecated-api yes", "rename-command VADD secret", `rename-command TRIMSLOTS ""`,
		"loadmodule /usr/local/lib/redis/modules//rejson.so", "loadmodule /usr/local/lib/redis/modules//redisearch.so", "search-timeout 100",
		"loadmodule /usr/lib/valkey/libvalkey_ldap.so",
	}
	const rules = "+@all -vadd -@array +json.get -@search -cluster|migration"
	writeFiles(t, dir, map[string]string{"a.conf": strings.Join(lines, "\n") + "\nuser app on nopass ~* " + rules + "\n"})
	p := startProcess(t, dir, "a.conf", "--port", "0", "--unixsocket", dir+"/s")
	awaitLog(t, p.stdout.Text, "Ready to accept connections")
	c := dial(t, dir)
	for _, want := range []string{
		"rejson.so is not loaded: its commands are built in",
		"redisearch.so is not loaded, because kvorum does not support modules: the commands FT.* are missing",
		"array-slice-size has no effect: arrays are not supported", "their modules are not loaded: search-timeout",
	} {
		awaitLog(t, p.stdout.Text, want)
	}
	c.Want("-ERR unknown command 'ARSET': kvorum does not support arrays", "ARSET", "k", "0", "v")
	c.Want("-ERR unknown command 'vsim': kvorum does not support vector sets", "vsim", "k")
	c.Want("+OK", "ACL", "DRYRUN", "app", "GET", "k")
	c.Want("-ERR Error in ACL SETUSER modifier '-vaad': Unknown command or category name in ACL", "ACL", "SETUSER", "app", "-vaad")
	c.Want("+OK", "CONFIG", "REWRITE")
	text := file(dir + "/a.conf")()
	for _, line := range append(lines, rules) {
		if !strings.Contains(text, line+"\n") || strings.Contains(text, "???") {
			t.Errorf("the file has lost %q:\n%s", line, text)
		}
	}
}

// The modules that Redis Stack 6.2 to 7.4 loads for everybody do not stop the start.
func TestFileOfRedisStack(t *testing.T) {
	dir := shortDir(t)
	conf := "redisgears_2.lock-redis-timeout 100\nuser app on nopass ~* +@all -tfcall -tfcallasync -tfunction|load -graph.query\n"
	for _, module := range []string{
		"rediscompat.so", "redisearch.so", "redisgraph.so", "redistimeseries.so", "rejson.so", "redisbloom.so",
		"redisgears.so v8-plugin-path /opt/redis-stack/lib/libredisgears_v8_plugin.so",
	} {
		conf += "loadmodule /opt/redis-stack/lib/" + module + "\n"
	}
	writeFiles(t, dir, map[string]string{"a.conf": conf})
	p := startProcess(t, dir, "a.conf", "--port", "0", "--unixsocket", dir+"/s")
	for _, want := range []string{
		"Ready to accept connections", "rediscompat.so is not loaded: kvorum reads the files",
		"redisgears.so is not loaded, because kvorum does not support modules: the commands TFCALL",
		"redisgraph.so is not loaded, because kvorum does not support modules: the commands GRAPH",
	} {
		awaitLog(t, p.stdout.Text, want)
	}
	dial(t, dir).Want("+OK", "JSON.SET", "k", "$", "{}")
}
