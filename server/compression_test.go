package server_test

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"kvorum/base/vfs"
	"kvorum/internal/need"
	"kvorum/internal/samples"
	"kvorum/internal/seed"
	"kvorum/server/servertest"
)

// What could break: a server that ran within maxmemory exceeds it or loses keys when it loads its data or becomes a replica, and
// the operator does not learn what compression saves or needs.

const (
	crowdedLimit = 8 << 20
	crowdedKeys  = 44_000 // they take twice the limit as plain values
)

var crowdedConfig = []string{"value-compression yes", "maxmemory " + strconv.Itoa(crowdedLimit), "maxmemory-policy allkeys-lru", `save ""`}

func skipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("makes several passes over the data, which takes minutes with the race detector")
	}
}

// storeSessions stores the sessions from .. to-1.
func storeSessions(t *testing.T, c *servertest.Conn, from, to int) {
	t.Helper()
	seed := seed.Of(t)
	const pipeline = 200
	for ; from < to; from += pipeline {
		for n := from; n < from+pipeline; n++ {
			c.Send("SET", "session:"+strconv.Itoa(n), samples.Session(seed, n))
		}
		for range pipeline {
			if reply := c.Read(); string(reply.Str) != "OK" {
				t.Fatalf("SET after %d keys: %s", from, reply.Str)
			}
		}
	}
}

// wantAllWithinLimit checks that a server has all keys, and has never used much more than its limit.
func wantAllWithinLimit(t *testing.T, c *servertest.Conn, digest string) {
	t.Helper()
	c.Want(":"+strconv.Itoa(crowdedKeys), "DBSIZE")
	c.Want(digest, "DEBUG", "DIGEST")
	data := atoi(t, c.Info("used_memory_peak")) - atoi(t, c.Info("mem_total_replication_buffers"))
	if plain := atoi(t, c.Info("used_memory_uncompressed")); data > crowdedLimit+crowdedLimit/8 || plain < crowdedLimit*3/2 {
		t.Errorf("the peak is %d bytes, and the plain values would take %d", data, plain)
	}
}

func TestCompressedServerStartsAgainWithinItsLimit(t *testing.T) {
	need.Long(t)
	skipIfShort(t)
	for name, lines := range map[string][]string{"RDB": nil, "AOF": {"appendonly yes", "auto-aof-rewrite-percentage 0"}} {
		t.Run(name, func(t *testing.T) {
			lines = append(append(lines, crowdedConfig...), "dir "+t.TempDir())
			first := servertest.StartOn(t, vfs.OS{}, lines...)
			c := first.Dial()
			storeSessions(t, c, 0, crowdedKeys)
			digest := c.Do("DEBUG", "DIGEST")
			c.Send("SHUTDOWN", "SAVE")
			first.AwaitEnd()
			wantAllWithinLimit(t, servertest.StartOn(t, vfs.OS{}, lines...).Dial(), digest)
		})
	}
}

// startWithSites returns a master without compression, and its port. It has pages of so many sites, also in an RDB file in dir.
func startWithSites(t *testing.T, dir string, sites, pages int) (*servertest.Conn, string) {
	port := strconv.Itoa(freePort(t))
	c := servertest.StartOn(t, vfs.OS{}, "dir "+dir, "repl-diskless-sync-delay 0", "bind 127.0.0.1", "port "+port, `save ""`).Dial()
	if c.Info("value_compression_enabled") != "0" {
		t.Skip("the build tag compressall replaces dictionaries all the time")
	}
	seed := seed.Of(t)
	const pipeline = 200
	for from := 0; from < pages; from += pipeline {
		for n := from; n < from+pipeline; n++ {
			c.Send("SET", "page:"+strconv.Itoa(n), samples.Page(seed, n%sites, n))
		}
		for range pipeline {
			c.Read()
		}
	}
	c.Want("+OK", "SAVE")
	return c, port
}

// The pages fit with a dictionary for each site, as a server has that gets one site after the other. A load brings them mixed.
func TestMixedDataFitAfterRestartAndFullResync(t *testing.T) {
	need.Long(t)
	skipIfShort(t)
	for _, sites := range []int{6, 16} { // 16 are more than one extended dictionary holds
		t.Run(strconv.Itoa(sites), func(t *testing.T) {
			const pages = 32_000
			dir := t.TempDir()
			master, port := startWithSites(t, dir, sites, pages)
			digest := master.Do("DEBUG", "DIGEST")
			restarted := servertest.StartOn(t, vfs.OS{}, append([]string{"dir " + dir}, crowdedConfig...)...).Dial()
			replica := servertest.Start(t, append([]string{"replicaof 127.0.0.1 " + port, "repl-backlog-size 16kb"}, crowdedConfig...)...).Dial()
			awaitInfo(t, replica, "master_link_status", "up")
			master.Want("+OK", "SET", "page:0", master.Str("GET", "page:0")) // a replica applies it when it has fitted its data
			master.Want(":1", "WAIT", "1", "0")
			for _, c := range []*servertest.Conn{restarted, replica} {
				c.Want(digest, "DEBUG", "DIGEST")
				if used := atoi(t, c.Info("used_memory")); used > crowdedLimit {
					t.Errorf("the %s uses %d bytes", c.Info("role"), used)
				}
			}
		})
	}
}

func TestReplicaThatIsPromotedBeforeItsDataFitEvictsNothing(t *testing.T) {
	need.Long(t)
	skipIfShort(t)
	const pages = 32_000
	_, port := startWithSites(t, t.TempDir(), 16, pages)
	replica := servertest.Start(t, append([]string{"replicaof 127.0.0.1 " + port, "repl-backlog-size 16kb"}, crowdedConfig...)...).Dial()
	awaitInfo(t, replica, "master_link_status", "up")
	replica.Want("+OK", "REPLICAOF", "NO", "ONE")
	replica.Want("+OK", "SET", "page:0", "new")
	await(t, func() bool { return atoi(t, replica.Info("used_memory")) <= crowdedLimit })
	replica.Want(":"+strconv.Itoa(pages), "DBSIZE")
}

func TestMixedDataFitIntoALoweredLimitAndArriveByRestore(t *testing.T) {
	need.Long(t)
	skipIfShort(t)
	const pages, pipeline = 32_000, 200
	source, _ := startWithSites(t, t.TempDir(), 6, pages)
	target := servertest.Start(t, crowdedConfig...).Dial()
	for from := 0; from < pages; from += pipeline {
		for n := from; n < from+pipeline; n++ {
			key := "page:" + strconv.Itoa(n)
			target.Send("RESTORE", key, "0", source.Str("DUMP", key))
		}
		for range pipeline {
			target.Read()
		}
	}
	source.Want("+OK", "CONFIG", "SET", "value-compression", "yes", "maxmemory", strconv.Itoa(crowdedLimit), "maxmemory-policy", "allkeys-lru")
	for _, c := range []*servertest.Conn{source, target} {
		c.Want("+OK", "SET", "page:0", "new")
		await(t, func() bool { return atoi(t, c.Info("used_memory")) <= crowdedLimit })
		c.Want(":"+strconv.Itoa(pages), "DBSIZE")
	}
}

func TestLoadThatEndsAboveTheLimitWarns(t *testing.T) {
	dir := t.TempDir()
	startWithSites(t, dir, 1000, 4000)
	in := servertest.StartOn(t, vfs.OS{}, "dir "+dir, "value-compression yes", "maxmemory 2mb", `save ""`)
	awaitLog(t, in.Log.String, `The dataset needs \S+ with value-compression, but maxmemory is 2\.00M`)
}

// startCrowdedMaster returns a master with compression, and its port.
func startCrowdedMaster(t *testing.T) (*servertest.Instance, string) {
	port := strconv.Itoa(freePort(t))
	lines := []string{"repl-diskless-sync-delay 0", "repl-backlog-size 16kb", "bind 127.0.0.1", "port " + port}
	return servertest.Start(t, append(lines, crowdedConfig...)...), port
}

func TestReplicasOfCompressedServerStayWithinItsLimit(t *testing.T) {
	need.Long(t)
	skipIfShort(t)
	in, port := startCrowdedMaster(t)
	master := in.Dial()
	follow := func() *servertest.Conn {
		c := servertest.Start(t, append([]string{"replicaof 127.0.0.1 " + port, "repl-backlog-size 16kb"}, crowdedConfig...)...).Dial()
		awaitInfo(t, c, "master_link_status", "up")
		return c
	}
	byStream := follow()
	storeSessions(t, master, 0, crowdedKeys)
	byFullResync := follow()
	for _, c := range []*servertest.Conn{byStream, byFullResync} {
		await(t, func() bool { return c.Info("master_repl_offset") == master.Info("master_repl_offset") })
		wantAllWithinLimit(t, c, master.Do("DEBUG", "DIGEST"))
	}
}

func TestMasterWarnsOfReplicaThatDoesNotCompress(t *testing.T) {
	master, port := startCrowdedMaster(t)
	replica := servertest.Start(t, "replicaof 127.0.0.1 "+port, "bind 127.0.0.1", "port "+strconv.Itoa(freePort(t))).Dial()
	if replica.Info("value_compression_enabled") != "0" {
		t.Skip("the build tag compressall turns compression on everywhere")
	}
	awaitLog(t, master.Log.String, `Replica \S+ has value-compression off: it needs memory for the uncompressed dataset`)
}

func TestDoctorEstimatesWhatCompressionSaves(t *testing.T) {
	need.Long(t)
	skipIfShort(t)
	c := servertest.Start(t).Dial()
	if c.Info("value_compression_enabled") != "0" {
		t.Skip("the build tag compressall turns compression on everywhere")
	}
	const keys = 20_000
	storeSessions(t, c, 0, keys)
	found := regexp.MustCompile(`would save about \S+ \((\d+)% of used_memory\)`).FindStringSubmatch(c.Str("MEMORY", "DOCTOR"))
	if found == nil {
		t.Fatalf("no estimate in %q", c.Str("MEMORY", "DOCTOR"))
	}
	c.Want(":1", "EVAL", "return redis.call('MEMORY', 'DOCTOR') and 1", "0") // must not wait for itself
	c.Want("+OK", "CONFIG", "SET", "debug-value-compression", "yes")
	awaitInfo(t, c, "value_compression_keys", strconv.Itoa(keys))
	await(t, func() bool { // the first values get the dictionary in a later pass
		percent := 100 * atoi(t, c.Info("value_compression_saved_bytes")) / atoi(t, c.Info("used_memory_uncompressed"))
		return max(percent-atoi(t, found[1]), atoi(t, found[1])-percent) <= 8
	})
	if text := c.Str("MEMORY", "DOCTOR"); strings.Contains(text, "would save") {
		t.Errorf("an estimate although compression is on: %q", text)
	}
	c.Want("+OK", "CONFIG", "SET", "debug-value-compression", "no")
	awaitInfo(t, c, "value_compression_keys", "0")
	awaitInfo(t, c, "value_compression_dictionaries", "0")
}
