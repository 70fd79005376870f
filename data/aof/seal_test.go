package aof

import (
	"strings"
	"testing"

	"kvorum/base/vfs"
)

// sealedAOF writes an AOF with a base file of commands and three incr files, and reads its manifest back.
func sealedAOF(t *testing.T) (*Dir, *Manifest) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	d, m := &Dir{FS: vfs.OS{}, Root: t.TempDir(), Name: "dir", Filename: "log"}, &Manifest{}
	must(d.Make())
	must(vfs.WriteFile(d.FS, d.Path("temp"), AppendSelect(nil, 2)))
	seal, err := d.SealOf(d.Path("temp"), false)
	must(err)
	_, _, err = d.Install(m, d.Path("temp"), false, seal, 0, "") // before any incr file, as at a first start
	must(err)
	previous := 0
	for range 3 {
		text := AppendSelect(AppendPrevious(Position{Kind: PositionLocal}.Append(nil), int64(previous)), 1)
		must(vfs.WriteFile(d.FS, d.Path(m.AddIncr(d.Filename).Name), text))
		previous = len(text)
	}
	must(d.Save(m))
	m, err = d.Load()
	must(err)
	return d, m
}

func TestDamageOfEarlierFilesIsFound(t *testing.T) {
	replace := func(name string, text []byte) func(*Dir, *Manifest) error {
		return func(d *Dir, _ *Manifest) error { return vfs.WriteFile(d.FS, d.Path(name), text) }
	}
	for name, c := range map[string]struct {
		harm func(*Dir, *Manifest) error
		want string
	}{
		"none":              {func(*Dir, *Manifest) error { return nil }, ""},
		"last incr is cut":  {replace("log.3.incr.aof", []byte("#PREV:1")), ""},
		"base is empty":     {replace("log.1.base.aof", nil), "log.1.base.aof has 0 bytes"},
		"base is changed":   {replace("log.1.base.aof", AppendSelect(nil, 3)), "wrong checksum"},
		"older incr is cut": {replace("log.2.incr.aof", nil), "log.2.incr.aof has 0 bytes"},
		"base is unlisted":  {func(_ *Dir, m *Manifest) error { m.Base = nil; return nil }, "no base file"},
		"incr is unlisted":  {func(_ *Dir, m *Manifest) error { m.Incr = m.Incr[1:]; return nil }, "lacks the incr file before log.2.incr.aof"},
	} {
		d, m := sealedAOF(t)
		if err := c.harm(d, m); err != nil {
			t.Fatal(err)
		}
		if err := d.CheckEarlierFiles(m); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: have %v, want %q", name, err, c.want)
		}
	}
}
