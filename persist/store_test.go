package persist

import (
	"strings"
	"sync"
	"testing"

	"kvorum/base/clock"
	"kvorum/base/logx"
	"kvorum/command"
	"kvorum/command/all"
	"kvorum/config"
	"kvorum/data/keyspace"
	"kvorum/engine"
)

// saver is a store of a server without clients and replicas.
type saver struct {
	*Store
	t   *testing.T
	log strings.Builder
}

const saverDir = "d"

// alone implements Replication and Replies for a server without replicas and clients.
type alone struct{}

func (alone) StreamDB() int                                 { return 0 }
func (alone) Aux(int64) [][2]string                         { return nil }
func (alone) AcksChanged()                                  {}
func (alone) SelectDB(*keyspace.DB)                         {}
func (alone) Restore(id string, _ int64, _ []string) string { return id }
func (alone) Loaded()                                       {}
func (alone) KeepOnDisk(bool)                               {}
func (alone) Backlog() (memory, disk int64)                 { return 0, 0 }
func (alone) BehindDisk(int64) int64                        { return 0 }
func (alone) HoldReplies(func(bool, bool))                  {}
func (alone) RelieveLoops()                                 {}
func (alone) LoopCount() int                                { return 1 }
func (alone) ReleaseReplies(uint64)                         {}
func (alone) DropReplies()                                  {}

// commandTable returns the table of all commands. A row can belong to only one table, so it is made
// once.
var commandTable = sync.OnceValues(func() (*command.Table, error) { return command.NewTable(all.Families()...) })

// newSaver returns a store with the given lines in its configuration file.
func newSaver(t *testing.T, directives ...string) *saver {
	t.Helper()
	cfg := config.New(config.Options{Dir: saverDir})
	if err := cfg.Load([]byte("save \"\"\n"+strings.Join(directives, "\n")), config.Loader{}); err != nil {
		t.Fatal(err)
	}
	table, err := commandTable()
	if err != nil {
		t.Fatal(err)
	}
	v, now := &saver{t: t}, clock.New()
	newKeyspace := keyspace.New
	if cfg.Bool("cluster-enabled") {
		newKeyspace = keyspace.NewBySlot
	}
	ks := newKeyspace(int(cfg.Int("databases")))
	v.Store = New(Options{
		Engine: engine.New(ks, table, now, engine.Hooks{}), Table: table, Clock: &now, Log: logx.New(logx.Options{Stdout: &v.log}),
		Config: cfg, ConfigMu: new(sync.RWMutex), Replication: alone{}, Replies: alone{}, Stop: make(chan struct{}),
		Ending: func() bool { return false }, Guard: func(run func()) { run() }, Latency: func(string, int64) {},
	})
	v.HookConfig()
	if name, err := cfg.RunHooks(); err != nil {
		t.Fatal(name, err)
	}
	t.Cleanup(func() {
		if err := ks.MemCheck(); err != nil {
			t.Error(err)
		}
		ks.Close()
	})
	return v
}
