package container

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/config"
)

// completed returns a configuration after fill has completed it, with some variables set.
func completed(t *testing.T, fill func(*Setup) error, text string, variables ...string) (*config.Config, error) {
	for _, v := range variables {
		name, value, _ := strings.Cut(v, "=")
		t.Setenv(name, value)
	}
	cfg := config.New(config.Options{})
	load := func(lines string) error { return cfg.Load([]byte(lines), config.Loader{}) }
	if err := load(text); err != nil {
		t.Fatal(err)
	}
	return cfg, Completing(fill)(cfg, load)
}

func TestVariablesFillWhatTheConfigurationLeavesOpen(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("secret", []byte("a \"b\"\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct{ text, variables, want string }{
		{"", "REDIS_PASSWORD_FILE=secret", `requirepass=a "b",masterauth=a "b",appendonly=yes,save=3600 1 300 100 60 10000,protected-mode=no`},
		{"", "REDIS_PASSWORD=p,REDIS_RDB_POLICY=900#1,REDIS_RDB_POLICY_DISABLED=yes", "save=900 1"},
		{"", "REDIS_PASSWORD=p,REDIS_DATA_DIR=.", "appendonly=yes,save="},
		{"port 7000\nappendonly no", "VALKEY_PASSWORD=p,VALKEY_PORT_NUMBER=8000,VALKEY_AOF_ENABLED=yes", "port=7000,appendonly=no"},
		{"", "ALLOW_EMPTY_PASSWORD=true,REDIS_AOF_ENABLED=false,REDIS_RDB_POLICY=900#1 300#10", "appendonly=no,save=900 1 300 10"},
		{"", "VALKEY_PASSWORD=p,VALKEY_REPLICATION_MODE=replica,VALKEY_PRIMARY_HOST=m,VALKEY_PRIMARY_PASSWORD=q", "replicaof=m 6379,masterauth=q"},
		{"", "REDIS_PASSWORD=p,REDIS_TLS_ENABLED=yes,REDIS_TLS_AUTH_CLIENTS=false", "port=0,tls-port=6379,tls-auth-clients=no,tls-replication=yes"},
		{"", "REDIS_PASSWORD=p,REDIS_TLS_ENABLED=yes,REDIS_PORT_NUMBER=6380", "port=6380,tls-port=6379"},
	} {
		t.Run(row.variables, func(t *testing.T) {
			cfg, err := completed(t, (*Setup).bitnami, row.text, strings.Split(row.variables, ",")...)
			if err != nil {
				t.Fatal(err)
			}
			for pair := range strings.SplitSeq(row.want, ",") {
				name, want, _ := strings.Cut(pair, "=")
				if have, _ := cfg.Text(name); have != want {
					t.Errorf("%s is %q, want %q", name, have, want)
				}
			}
		})
	}
}

const (
	log      = "appendonlydir/appendonly.aof.1.incr.aof"
	manifest = "appendonlydir/appendonly.aof.manifest"
	lock     = "appendonlydir/appendonly.aof.lock"
	dump     = "dump.rdb"
)

// enterVolume changes to a new directory with some empty files, the oldest first.
func enterVolume(t *testing.T, files ...string) {
	t.Chdir(t.TempDir())
	for i, name := range files {
		written := time.Unix(int64(1e9+i), 0)
		for _, err := range []error{os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, nil, 0o644), os.Chtimes(name, written, written)} {
			if err != nil {
				t.Fatal(err)
			}
		}
	}
}

// One of Bitnami's variables does not make a volume of the official image load an AOF that may have been turned off long ago.
func TestBitnamisDefaultLoadsNoOutdatedAOF(t *testing.T) {
	for _, row := range []struct {
		variable string
		files    []string
		want     error
	}{
		{"UNRELATED=1", []string{log, dump}, errWhichFile}, {"UNRELATED=1", []string{dump, log}, nil}, {"UNRELATED=1", []string{lock, log, dump}, nil},
		{"REDIS_AOF_ENABLED=yes", []string{log, dump}, nil}, {"REDIS_DATA_DIR=.", []string{log, dump}, nil},
	} {
		t.Run(row.variable, func(t *testing.T) {
			enterVolume(t, row.files...)
			cfg, err := completed(t, (*Setup).bitnami, "", "REDIS_PASSWORD=p", row.variable)
			if err != row.want || err == nil && !cfg.Bool("appendonly") {
				t.Errorf("%v: appendonly is %v: %v", row.files, cfg.Bool("appendonly"), err)
			}
			if kept, _ := filepath.Glob(dump + "-*"); (kept != nil) != (err == nil && row.files[len(row.files)-1] == dump) {
				t.Errorf("%v: the kept snapshots are %v", row.files, kept)
			}
		})
	}
}

func TestDataDirectoryIsTheOneWithTheData(t *testing.T) {
	const refused = ""
	for _, row := range []struct {
		variable, password string // with a password the container is Bitnami's
		files              []string
		want               string
	}{
		{"other", "", []string{"db/redis.db"}, "."}, {"other", "p", []string{"db/redis.db"}, refused}, {"other", "p", []string{"redis/db/redis.db"}, refused},
		{"other", "p", []string{"other/db/redis.db", "db/redis.db"}, "other"}, {"other", "p", nil, "other"},
		{"", "", []string{"redis/db/" + manifest, "db/redis.db"}, refused}, {"", "p", []string{"redis/db/" + manifest, "db/redis.db"}, "redis"},
		{"", "p", []string{"redis/db/" + manifest, "valkey/db/" + manifest}, refused}, {"", "p", []string{"db/redis.db", "redis/db/backup.rdb"}, "."},
	} {
		t.Setenv("REDIS_DATA_DIR", row.variable)
		t.Setenv("REDIS_PASSWORD", row.password)
		enterVolume(t, row.files...)
		have, err := chooseDir(pathsOf([]string{"--dir", "db", "--dbfilename", "redis.db"}, false), row.password != "", []string{"redis", "valkey"})
		if have != row.want || (err != nil) != (row.want == refused) {
			t.Errorf("%+v: the directory is %q: %v", row, have, err)
		}
	}
}

func TestAbsolutePathCountsOnlyForItsOwnDirectory(t *testing.T) {
	enterVolume(t, "nodes.conf")
	p := pathsOf([]string{"--cluster-config-file", absolute("nodes.conf")}, false)
	if have, err := chooseDir(p, false, []string{"redis", "valkey"}); have != "." {
		t.Errorf("the directory is %q: %v", have, err)
	}
}

func TestLogIsTurnedOnIfItHasTheNewestData(t *testing.T) {
	for _, row := range []struct {
		text  string
		files []string // files in the data directory, the oldest first
		want  bool
	}{
		{"", nil, false}, {"", []string{log}, true}, {"", []string{"appendonly.aof"}, true}, {"", []string{dump, log}, true},
		{"", []string{log, dump}, false}, {"appendonly no", []string{log}, false}, {"", []string{lock}, false},
		{"", []string{log, dump, manifest}, true}, {"", []string{dump, "appendonlydir/appendonly.aof.1.base.rdb", manifest}, false},
	} {
		enterVolume(t, row.files...)
		cfg, err := completed(t, func(s *Setup) error { s.Defaults(); return nil }, row.text)
		if err != nil || cfg.Bool("appendonly") != row.want {
			t.Errorf("%+v: appendonly is %v: %v", row, cfg.Bool("appendonly"), err)
		}
	}
}

func TestPreferredAOFReplacesNoNewerSnapshot(t *testing.T) {
	for _, row := range []struct {
		text  string
		files []string // files in the data directory, the oldest first
		want  bool
	}{
		{"", nil, true}, {"save 60 1", []string{dump}, true}, {"", []string{dump, log}, true},
		{"", []string{log, dump}, false}, {"appendonly no", nil, false},
	} {
		enterVolume(t, row.files...)
		cfg, err := completed(t, func(s *Setup) error { s.PreferAOF(); s.Defaults(); return nil }, row.text)
		if err != nil || cfg.Bool("appendonly") != row.want {
			t.Errorf("%+v: appendonly is %v: %v", row, cfg.Bool("appendonly"), err)
		}
	}
}

func TestVariablesOfServicesAreNoSettings(t *testing.T) {
	t.Chdir(t.TempDir())
	links := []string{"REDIS_REPLICA_PORT=tcp://192.0.2.7:6379", "VALKEY_CLUSTER_ANNOUNCE_PORT=udp://[2001:db8::7]:6379", "REDIS_REPLICA_SERVICE_HOST=192.0.2.7"}
	cfg, err := completed(t, func(s *Setup) error { s.Variables(); return nil }, "", links...)
	if err != nil || cfg.IsSet("replica-announce-port") || firstBitnamiVariable() != "" {
		t.Fatalf("%q counts as a variable of Bitnami: %v", firstBitnamiVariable(), err)
	}
	cfg, err = completed(t, func(s *Setup) error { s.Variables(); return nil }, "", "VALKEY_REPLICA_PORT=7000")
	if err != nil || cfg.Int("replica-announce-port") != 7000 {
		t.Errorf("a service hides a setting of the other product: %v", err)
	}
}
