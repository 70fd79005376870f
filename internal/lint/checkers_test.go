package lint

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// parse returns a tree of sources that exist only in memory.
func parse(t *testing.T, files map[string]string) *Tree {
	t.Helper()
	m := fstest.MapFS{}
	for name, text := range files {
		m[name] = &fstest.MapFile{Data: []byte(text)}
	}
	tr, err := Load(m)
	if err != nil {
		t.Fatal(err)
	}
	return tr
}

// want compares findings with patterns in order. A pattern is "path:line part of the message".
func want(t *testing.T, got []Finding, patterns ...string) {
	t.Helper()
	if len(got) != len(patterns) {
		t.Fatalf("have %d findings, want %d:\n%v", len(got), len(patterns), got)
	}
	for i, p := range patterns {
		pos, part, _ := strings.Cut(p, " ")
		if got[i].Pos != pos || !strings.Contains(got[i].Msg, part) {
			t.Errorf("finding %d: have %v, want %s: …%s…", i, got[i], pos, part)
		}
	}
}

func TestLoadSkipsWhatIsNotOurs(t *testing.T) {
	tr := parse(t, map[string]string{
		"num/a.go":            "package num",
		"num/testdata/bad.go": "not go",
		".git/x.go":           "not go",
		"_old/x.go":           "not go",
		"sub/go.mod":          "module other",
		"sub/x.go":            "not go",
		"README.md":           "hello",
	})
	if len(tr.Packages) != 1 || tr.Packages[0].Dir != "num" || tr.Texts["README.md"] != "hello" {
		t.Fatalf("packages %v, texts %v", tr.Packages, tr.Texts)
	}
}

func TestLoadReportsSyntaxErrors(t *testing.T) {
	if _, err := Load(fstest.MapFS{"num/a.go": {Data: []byte("package")}}); err == nil {
		t.Fatal("no error")
	}
}

func TestSequences(t *testing.T) {
	want(t, CheckSequences(parse(t, map[string]string{"num/a.go": `package num
		import "cmp"
		func stop() error { return cmp.Or(os.Remove(a), os.Mkdir(b)) }
		func f() string {
			err := cmp.Or(os.Remove(a), checkB(), os.Rename(a, b))
			must(cmp.Or(x.Flush(), stop()))
			must(cmp.Or(err, x.Sync()))
			err = cmp.Or(stop(), err, x.Close(), errors.New("late"))
			return cmp.Or(os.Getenv(a), os.Getenv(b))
		}`})), "num/a.go:3 os.Mkdir", "num/a.go:5 os.Rename", "num/a.go:6 stop", "num/a.go:7 x.Sync")
}

func TestArrows(t *testing.T) {
	imports := func(pkg string, paths ...string) string {
		s := "package " + pkg + "\n"
		for _, p := range paths {
			s += fmt.Sprintf("import _ %q\n", p)
		}
		return s
	}
	layers := []string{"data/mem", "base/num", "engine", "server", "command", "test/sim", "internal/datadriven", "rules/repl", "rules/cluster/bus", "programs/cli", "resp"}
	for _, c := range []struct {
		name, dir, file, src, bad string
	}{
		{"down", "engine", "a.go", imports("engine", "kvorum/data/mem", "kvorum/base/num", "sort"), ""},
		{"up", "data/mem", "a.go", imports("mem", "kvorum/engine"), "data/mem/a.go:2 arrows point down"},
		{"up in a test", "data/mem", "a_test.go", imports("mem", "kvorum/engine"), ""},
		{"same room", "data/object/list", "a.go", imports("list", "kvorum/data/mem"), ""},
		{"machine sees no data", "rules/sentinel", "a.go", imports("sentinel", "kvorum/data/mem"), "rules/sentinel/a.go:2 arrows point down"},
		{"machine sees bytes", "rules/sentinel", "a.go", imports("sentinel", "kvorum/resp"), ""},
		{"machine and its codec", "rules/cluster", "a.go", imports("cluster", "kvorum/rules/cluster/bus"), ""},
		{"data know no machine", "data/mem", "a.go", imports("mem", "kvorum/rules/repl"), "data/mem/a.go:2 must not see"},
		{"planner of the manager", "admin/plan", "a.go", imports("plan", "kvorum/resp"), "admin/plan/a.go:2 must not see"},
		{"programs run no server", "programs/up", "a.go", imports("up", "kvorum/server"), "programs/up/a.go:2 must not see"},
		{"nobody uses programs", "server", "a.go", imports("server", "kvorum/programs/cli"), "server/a.go:2 arrows point down"},
		{"the server needs no admin", "server", "a.go", imports("server", "kvorum/admin"), "server/a.go:2 arrows point down"},
		{"nor its planner", "nodes", "a.go", imports("nodes", "kvorum/admin/plan"), "nodes/a.go:2 arrows point down"},
		{"inside of a program", "programs/up", "a.go", imports("up", "kvorum/programs/cli/tool"), "programs/up/a.go:2 inside of another program"},
		{"top of a program", "programs/up", "a.go", imports("up", "kvorum/programs/cli", "kvorum/programs/kube/health", "kvorum/programs/cmdline/link"), ""},
		{"own inside", "programs/cli/probe", "a.go", imports("probe", "kvorum/programs/cli/tool"), ""},
		{"test imports anything", "test/chaos", "a.go", imports("chaos", "kvorum/server", "kvorum/test/sim"), ""},
		{"nothing imports test", "server", "a.go", imports("server", "kvorum/test/sim"), "server/a.go:2 nothing imports"},
		{"not even a test", "server", "a_test.go", imports("server", "kvorum/test/sim"), "server/a_test.go:2 nothing imports"},
		{"tools are for tests", "server", "a.go", imports("server", "kvorum/internal/datadriven"), "server/a.go:2 for tests only"},
		{"tools in a test", "server", "a_test.go", imports("server", "kvorum/internal/datadriven"), ""},
		{"unknown room", "util", "a.go", imports("util"), "util/a.go add a row to the table"},
		{"dependency", "server", "a.go", imports("server", "example.com/x"), "server/a.go:2 new dependency"},
		{"dependency of a test", "server", "a_test.go", imports("server", "example.com/x"), ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			files := map[string]string{c.dir + "/" + c.file: c.src}
			for _, r := range layers {
				if r != c.dir {
					files[r+"/other.go"] = "package p"
				}
			}
			var bad []string
			if c.bad != "" {
				bad = append(bad, c.bad)
			}
			want(t, CheckArrows(parse(t, files)), bad...)
		})
	}
}

// A row or an exception for something that is gone would hold for whatever gets its name next.
func TestTablesNameWhatExists(t *testing.T) {
	tr := load(t)
	exists := func(pattern string) bool {
		return slices.ContainsFunc(tr.Packages, func(p *Package) bool { return matches(pattern, p.Dir) })
	}
	used := map[int]bool{}
	for _, p := range tr.Packages {
		used[find(p.Dir)] = true
	}
	for i, r := range layout {
		if !used[i] {
			t.Errorf("the layout has a row for %s, where no package is", r.dir)
		}
		for _, s := range r.sees {
			if j := slices.IndexFunc(layout, func(r layer) bool { return r.dir == s }); j < 0 || j >= i {
				t.Errorf("%s may see %s, which is no lower room", r.dir, s)
			}
		}
	}
	for _, b := range bans {
		for pattern := range b.allowed {
			if !exists(pattern) {
				t.Errorf("ban %q allows %s, where no package is", b.name, pattern)
			}
		}
	}
}

func TestBans(t *testing.T) {
	for _, c := range []struct {
		name, path, src string
		bad             []string
	}{
		{"wall clock", "engine/a.go", "package engine\nimport \"time\"\nvar t = time.Now()\nvar d = time.Second", []string{"engine/a.go:3 time.Now"}},
		{"wall clock renamed", "base/num/a.go", "package num\nimport tm \"time\"\nfunc f() {\n\ttm.Sleep(1)\n}", []string{"base/num/a.go:4 tm.Sleep"}},
		{"wall clock in clock", "base/clock/a.go", "package clock\nimport \"time\"\nvar t = time.Now()", nil},
		{"wall clock in the shell", "server/a.go", "package server\nimport \"time\"\nvar t = time.Now()", nil},
		{"wall clock in a test", "engine/a_test.go", "package engine\nimport \"time\"\nvar t = time.Now()", nil},
		{"net", "engine/a.go", "package engine\nimport _ \"net\"\nimport _ \"net/http\"", []string{"engine/a.go:2 network", "engine/a.go:3 network"}},
		{"os", "data/keyspace/a.go", "package keyspace\nimport \"os\"", []string{"data/keyspace/a.go:2 operating system"}},
		{"random", "data/ds/table/a.go", "package table\nimport \"math/rand/v2\"\nvar r = rand.New(rand.NewPCG(1, 2))\nvar n = rand.IntN(3)", []string{"data/ds/table/a.go:4 rand.IntN"}},
		{"sync", "data/object/list/a.go", "package list\nimport \"sync\"\nimport \"sync/atomic\"", []string{"data/object/list/a.go:2 shared memory", "data/object/list/a.go:3 shared memory"}},
		{"sync in keyspace", "data/keyspace/a.go", "package keyspace\nimport \"sync\"", nil},
		{"go", "engine/a.go", "package engine\nfunc f() {\n\tgo f()\n}", []string{"engine/a.go:3 go statement"}},
		{"go in the feed", "feed/a.go", "package feed\nfunc f() { go f() }", nil},
		{"unsafe", "server/a.go", "package server\nimport \"unsafe\"", []string{"server/a.go:2 unsafe"}},
		{"unsafe in ds", "data/ds/table/a.go", "package table\nimport \"unsafe\"", nil},
		{"cgo", "data/mem/a.go", "package mem\nimport \"C\"", []string{"data/mem/a.go:2 cgo"}},
		{"init", "server/a.go", "package server\nfunc init() {}", []string{"server/a.go:2 init function"}},
		{"method named init", "server/a.go", "package server\ntype T int\nfunc (T) init() {}", nil},
		{"dot", "server/a.go", "package server\nimport . \"sort\"", []string{"server/a.go:2 dot import"}},
		{"replication ID", "admin/a.go", "package admin\nvar id = info[\"master_replid2\"]", []string{"admin/a.go:2 lineage"}},
		{"outside", "bench/a.go", "package bench\nimport _ \"unsafe\"\nfunc init() { go f() }", nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			want(t, CheckBans(parse(t, map[string]string{c.path: c.src})), c.bad...)
		})
	}
}

func TestSizes(t *testing.T) {
	lines := func(n int) string { return strings.Repeat("\n", n) }
	tr := parse(t, map[string]string{
		"base/num/fits.go":      "package num" + lines(800),
		"base/num/long.go":      "package num" + lines(801),
		"base/num/long_test.go": "package num" + lines(1200),
		"base/num/gen.go":       "// Code generated by x. DO NOT EDIT.\npackage num" + lines(900),
		"base/num/f.go": "package num\ntype T[K any] struct{}\nfunc (t *T[K]) fits() {" + lines(79) + "}\n" +
			"func (t *T[K]) long() {" + lines(80) + "}\n",
	})
	want(t, CheckSizes(tr, nil), "base/num/f.go:83 T.long has 81 lines", "base/num/long.go 801 lines")

	exempt, err := ParseExemptions("# why\nfile base/num/long.go 801 table of all things\n" +
		"func base/num/f.go:T.long 80 one long switch\nfile base/num/fits.go 900 no longer so long\n")
	if err != nil {
		t.Fatal(err)
	}
	want(t, CheckSizes(tr, exempt), "base/num/f.go:83 cap 80", "internal/lint/exempt.txt:4 remove the line")
}

func TestExemptionsNeedReasons(t *testing.T) {
	for _, bad := range []string{"file a.go 900", "file a.go 900 too long", "dir a 900 one two three", "file a.go many one two three"} {
		if _, err := ParseExemptions(bad); err == nil {
			t.Errorf("%q: no error", bad)
		}
	}
}

func TestDocs(t *testing.T) {
	doc := "// Package num " + strings.Repeat("turns numbers into text and back. ", 5) + "\n"
	tr := parse(t, map[string]string{
		"base/num/doc.go": doc + "package num\n",
		"base/num/a.go": "package num\n" +
			"func A() {}\n" + // line 2
			"// B is documented.\nfunc B() {}\n" +
			"type hidden int\nfunc (hidden) M() {}\n" +
			"// T is documented.\ntype T int\nfunc (*T) M() {}\n" + // line 9
			"const (\n\tX = 1\n\tY = 2 // bytes\n)\n" + // line 11
			"// The limits.\nconst (\n\tP = 1\n\tQ = 2\n)\n" +
			"var V, w int\n", // line 19
		"base/num/a_test.go":  "package num\nfunc Helper() {}\n",
		"base/glob/a.go":      "package glob\n",
		"base/hist/a.go":      "// Package hist counts.\npackage hist\n",
		"base/rng/a.go":       strings.Replace(doc, "Package num", "This package", 1) + "package rng\n",
		"bench/a.go":          strings.Replace(doc, "num", "bench", 1) + "package bench\nfunc Free() {}\n",
		"test/x/a_t.go":       strings.Replace(doc, "Package num", "Command x", 1) + "package main\n",
		"base/slot/x_test.go": "package slot\n",
	})
	want(t, CheckDocs(tr),
		"base/glob/a.go has no doc", "base/hist/a.go want 120",
		"base/num/a.go:2 func A", "base/num/a.go:9 func T.M", "base/num/a.go:11 const X", "base/num/a.go:19 var V",
		"base/rng/a.go must begin with")
}

func TestGoroutinesAreListed(t *testing.T) {
	tr := parse(t, map[string]string{
		"docs/design/concurrency.md": "## Goroutines\n\n| `netloop` | loops |\n\n## Locks\n`server`\n",
		"netloop/a.go":               "package netloop\nfunc f() { go f() }\n",
		"server/a.go":                "package server\nfunc f() {\n\tgo f()\n}\n",
		"engine/a.go":                "package engine\n",
		"bench/a.go":                 "package bench\nfunc f() { go f() }\n",
	})
	want(t, CheckGoroutines(tr), "server/a.go:3 add a row with `server`")
}

func TestPages(t *testing.T) {
	files := fstest.MapFS{}
	for name, text := range map[string]string{
		"README.md": "[a](docs/ops/a.md#who-is-slow) [b](docs/ops/b.md) [c](docs/ops/a.md#gone) [d](https://example.org/x)\n" +
			"`engine/call.go`, `engine/gone.go`, `old/gone.go`, `application/json`\n```\n[x](gone.md) `engine/x`\n```\n",
		"docs/ops/a.md":      "# A\n\n## Who is slow?\n\n[up](../../README.md) [here](#a) [not](#b)\n",
		"docs/design/one.md": "# One\n",
		"engine/call.go": "package engine\n" +
			"// See docs/design/one.md and docs/ops/a.md.\n" +
			"// See docs/design/on.\n" + // line 3
			"const page = \"docs/ops/c.md\"\n",
	} {
		files[name] = &fstest.MapFile{Data: []byte(text)}
	}
	tr, err := Load(files)
	if err != nil {
		t.Fatal(err)
	}
	want(t, CheckPages(files, tr),
		"README.md `engine/gone.go` does not exist", "README.md `old/gone.go` does not exist",
		"README.md docs/ops/a.md has no heading for the link docs/ops/a.md#gone", "README.md link docs/ops/b.md leads nowhere",
		"docs/ops/a.md has no heading for the link #b",
		"engine/call.go:3 docs/design/on does not exist", "engine/call.go:4 docs/ops/c.md does not exist")
}

func TestComments(t *testing.T) {
	tr := parse(t, map[string]string{
		"COMPAT.md": "- `object-freq` — differs\n- `twice` — a\n| `twice` | b |\n",
		"base/num/a.go": "package num\n" +
			"// TODO: later\n" + // line 2
			"// TODO(rehash): shrink too, when deletes dominate\n" +
			"/* text\n * FIXME soon\n */\n" + // line 5
			"// A TODO in prose is free.\n" +
			"// COMPAT: object-freq: we count in the bucket\n" +
			"// COMPAT: unknown-key: we do something else\n" + // line 9
			"// Ends here. COMPAT: Redis does something else\n" + // line 10
			"//\tXXX\n" + // line 11
			"// Prose. COMPAT: object-freq:\n// goes on. COMPATIBLE: fine\n",
		"base/num/b.go": "//go:build linux && !race\n\npackage num\n",
		"base/num/c.go": "//go:build race || memdebug\n\npackage num\n",
	})
	want(t, CheckComments(tr), "COMPAT.md `twice` stands twice",
		"base/num/a.go:2 write TODO(topic)", "base/num/a.go:5 write TODO(topic)",
		"base/num/a.go:9 COMPAT.md has no line", "base/num/a.go:10 write COMPAT: key", "base/num/a.go:11 write TODO(topic)",
		"base/num/b.go:1 the build tags race and memdebug")
}

func TestPins(t *testing.T) {
	tr := parse(t, map[string]string{"mem/a.go": "package mem\n" +
		"// leaf is small.\n//\n//kvorum:inline\nfunc leaf() {}\n" +
		"//kvorum:inline\nfunc (h *H) big() {}\n" +
		"//kvorum:inline\nfunc stub()\n" +
		"//kvorum:inline\nvar x int\n"})
	pins, stray := Pins(tr)
	want(t, stray, "mem/a.go:10 not in the doc comment")
	report := "# kvorum/mem\nmem/a.go:5:6: can inline leaf\nmem/a.go:7:6: cannot inline (*H).big\n"
	want(t, CheckPins(pins, []byte(report)), "mem/a.go:7 H.big is pinned", "mem/a.go:9 stub is assembly")
}

// The format of the compiler's report may change. This test then fails with a clear message,
// before every pin of the repository does.
func TestPinsAgainstTheCompiler(t *testing.T) {
	dir := t.TempDir()
	src := map[string]string{
		"go.mod": "module kvorum\n\ngo 1.26\n",
		"mem/a.go": "package mem\n\n//kvorum:inline\nfunc Leaf(a int) int { return a + 1 }\n\n" +
			"//kvorum:inline\nfunc Loop(f func()) { defer f() }\n",
		"mem/other.go": "//go:build never\n\npackage mem\n\n//kvorum:inline\nfunc Elsewhere() {}\n",
	}
	for name, text := range src {
		file := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	pins, _ := Pins(parse(t, src))
	pins, err := pinsOfBuild(dir, pins)
	if err != nil {
		t.Fatal(err)
	}
	report, err := inlineReport(dir, pins)
	if err != nil {
		t.Fatal(err)
	}
	want(t, CheckPins(pins, report), "mem/a.go:7 Loop is pinned")
}
