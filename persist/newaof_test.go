package persist

import (
	"strings"
	"testing"

	"kvorum/base/vfs"
)

// A server that is to have an AOF, and finds none, begins it with the data of the RDB file. It does not start where its
// data may be in files that it would leave aside.
func TestNewAOFBeginsWithTheData(t *testing.T) {
	rdb := string(rdbFileOf("\x00" + rdbText("a") + rdbText("v")))
	const manifest = "file %.1.incr.aof seq 1 type i\n"
	named := func(name string) string { return strings.ReplaceAll(manifest, "%", name) }
	for name, c := range map[string]struct {
		files  map[string]string // content by path
		loaded bool              // the key of the RDB file is there
		log    string            // words in the log of a server that refuses to start
	}{
		"nothing":                {nil, false, ""},
		"RDB file":               {map[string]string{"dump.rdb": rdb}, true, ""},
		"empty folder":           {map[string]string{"dump.rdb": rdb, "appendonlydir/appendonly.aof.lock": ""}, true, ""},
		"manifest without files": {map[string]string{"dump.rdb": rdb, "appendonlydir/appendonly.aof.manifest": "# none\n"}, true, ""},
		"begun and killed":       {map[string]string{"dump.rdb": rdb, "appendonlydir/appendonly.aof.1.base.rdb": rdb, "appendonlydir/appendonly.aof.1.incr.aof": ""}, true, ""},
		"lost manifest":          {map[string]string{"dump.rdb": rdb, "appendonlydir/appendonly.aof.1.incr.aof": "x"}, false, "appendonly.aof.1.incr.aof exists, but the manifest"},
		"another file name":      {map[string]string{"appendonlydir/old.aof.manifest": named("old.aof"), "appendonlydir/old.aof.1.incr.aof": "x"}, false, "but old.aof in d/appendonlydir"},
		"another folder":         {map[string]string{"old/appendonly.aof.manifest": named("appendonly.aof")}, false, "but appendonly.aof in d/old"},
		"older log":              {map[string]string{"dump.rdb": rdb, "old/appendonly.aof.manifest": named("appendonly.aof")}, true, ""},
	} {
		t.Run(name, func(t *testing.T) {
			v, fsys := newSaver(t), vfs.NewMem()
			for _, dir := range []string{saverDir, saverDir + "/appendonlydir", saverDir + "/old"} {
				if err := fsys.Mkdir(dir); err != nil {
					t.Fatal(err)
				}
			}
			for path, content := range c.files {
				if err := vfs.WriteFile(fsys, saverDir+"/"+path, []byte(content)); err != nil {
					t.Fatal(err)
				}
			}
			v.dumps.FS = fsys
			if err := v.AOF.locate(); err != nil || !v.AOF.manifest.Empty() {
				t.Fatal("there is a log: ", err)
			}
			err := v.loadForNewAOF()
			if loaded := v.ks.DB(0).Len() == 1; (err != nil) != (c.log != "") || loaded != c.loaded {
				t.Errorf("%v, data loaded: %v", err, loaded)
			}
			if !strings.Contains(v.log.String(), c.log) {
				t.Errorf("no %q in the log\n%s", c.log, v.log.String())
			}
		})
	}
}
