package configfile

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvorum/config"
)

// A pattern names the same files as with glob(3): otherwise the server would load an editor's
// hidden copy or leave a file out.
func TestGlobPaths(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"a.conf", "b.conf", ".hidden.conf", "[x].conf", "d/1.conf", "d/2.conf", "e/1.conf", "d/e/3.conf"} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(dir)
	for pattern, want := range map[string]string{
		"*.conf":          "[x].conf a.conf b.conf",
		".*.conf":         ".hidden.conf",
		"[!a].conf":       "b.conf",
		"[^a].conf":       "b.conf",
		"?.conf":          "a.conf b.conf",
		"[ab].conf":       "a.conf b.conf",
		`\[x\].conf`:      "[x].conf",
		"[x].conf":        "",
		"[a":              "",
		"*/1.conf":        "d/1.conf e/1.conf",
		"./d/[12].conf":   "./d/1.conf ./d/2.conf",
		"d//1*":           "d/1.conf",
		"*/*/*":           "d/e/3.conf",
		"nosuch/*":        "",
		"*/nosuch":        "",
		dir + "/d/*.conf": dir + "/d/1.conf " + dir + "/d/2.conf",
	} {
		if have := globPaths("", pattern); !slices.Equal(have, strings.Fields(want)) {
			t.Errorf("%s: %q, want %q", pattern, have, want)
		}
	}
}

// The files that a pattern names may have different line ends and encodings.
func TestIncludedFilesOfManyEditors(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"1.conf": "\xFF\xFEh\x00z\x00 \x001\x00", "2.conf": "\uFEFFhz 2", "3.conf": "hz 3\r\nhz 4", "4.conf": "hz 5\r\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for pattern, want := range map[string]string{
		"1.conf": "hz 1", "[!0].conf": "hz 1\nhz 2\nhz 3\nhz 4\nhz 5\n",
	} {
		if have, err := new(Includes).Read(filepath.Join(dir, pattern)); err != nil || string(have) != want {
			t.Errorf("%s: %q, %v; want %q", pattern, have, err, want)
		}
	}
}

// Files that each include the next one twice would be read 2^40 times.
func TestIncludesHaveALimit(t *testing.T) {
	t.Chdir(t.TempDir())
	for i := range 41 {
		text := ""
		if i < 40 {
			text = strings.Repeat(fmt.Sprintf("include %d\n", i+1), 2)
		}
		if err := os.WriteFile(fmt.Sprint(i), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	err := config.New(config.Options{}).Load([]byte("include 0"), config.Loader{Include: new(Includes).Read})
	if err == nil || !strings.Contains(err.Error(), "10000 files are included") {
		t.Errorf("many files: %v", err)
	}
	nearlyFull := Includes{bytes: config.FileBytesMax - 1}
	if _, err := nearlyFull.Read("0"); err == nil || !strings.Contains(err.Error(), "together are larger than the limit of 128 MiB") {
		t.Errorf("many bytes: %v", err)
	}
}

func TestPreviewGoesOnAfterMistakes(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"main.conf": "maxmemroy 1\ninclude gone\ninclude *.inc\n", "a.inc": "dir sub\nslaveof h 1 # why\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	p := Read(dir, []string{"main.conf", "--dbfilename", "x.rdb"})
	_, port, _ := p.Config.ReplicaOf()
	if path := p.Path(p.Config.String("dbfilename")); path != dir+"/sub/x.rdb" || port != 1 || !slices.Equal(p.Included, []string{dir + "/a.inc"}) {
		t.Errorf("the RDB file is %s, the master's port %d, and included are %v", path, port, p.Included)
	}
}
