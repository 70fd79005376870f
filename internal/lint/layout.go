package lint

import (
	"fmt"
	"go/ast"
	"path"
	"slices"
	"strings"
)

// zone is a group of packages with the same rules.
type zone uint8

const (
	pure    zone = iota // no sockets, files, goroutines or wall clock
	shell               // sockets, files, goroutines, the wall clock
	tool                // packages for tests, which only tests and bench/ import
	outside             // test/ and bench/: they may import everything, and nothing imports them
)

// layer is a directory with all packages below it, except those that have a row of their own.
type layer struct {
	dir  string
	zone zone
	sees []string // if not nil, the only other layers of this module that the layer may import
}

// layout lists the layers from the lowest up. A package may import its own layer and all layers above
// its row. A directory without a layer fails CheckArrows.
var layout = []layer{
	{dir: "internal/invariants", zone: pure},
	{dir: "internal/lockorder", zone: pure},
	{dir: "base", zone: pure},
	{dir: "resp", zone: pure},
	{dir: "config", zone: pure},
	// Machines see only bytes and time: no data.
	{dir: "rules", zone: pure, sees: []string{"internal/invariants", "base", "resp", "config"}},
	{dir: "proxy/place", zone: pure, sees: []string{"base"}},
	{dir: "proxy/pools", zone: pure, sees: []string{"base", "config", "proxy/place"}},
	{dir: "proxy/memcache", zone: pure, sees: []string{"base"}},
	{dir: "proxy/stats", zone: pure, sees: []string{"proxy/place"}},
	{dir: "proxy/wire", zone: pure, sees: []string{"base", "resp"}},
	{dir: "proxy/order", zone: pure, sees: []string{"base", "resp"}},
	{dir: "proxy/dialect", zone: pure, sees: []string{"proxy/memcache", "proxy/wire", "proxy/order"}},
	{dir: "client/topology/nodetable", zone: pure, sees: []string{"base"}},
	{dir: "data", zone: pure, sees: []string{"internal/invariants", "internal/lockorder", "base", "resp"}},
	{dir: "acl", zone: pure},
	{dir: "pubsub", zone: pure},
	{dir: "tracking", zone: pure},
	{dir: "script", zone: pure},
	{dir: "feed", zone: pure},
	{dir: "command", zone: pure},
	{dir: "engine", zone: pure},

	{dir: "certs", zone: shell},
	{dir: "client", zone: shell},
	{dir: "client/topology", zone: shell, sees: []string{"base", "resp", "client/topology/nodetable", "client"}},
	{dir: "metrics", zone: shell, sees: []string{"base"}},
	{dir: "netloop", zone: shell},
	{dir: "process", zone: shell},
	{dir: "remote", zone: shell},
	// Programs that prepare a start ask the same code as the server what it will load.
	{dir: "persist/datadir", zone: shell, sees: []string{"base", "config", "data", "client"}},
	{dir: "persist", zone: shell},
	{dir: "frontend", zone: shell},
	{dir: "nodes", zone: shell},
	// Of the data server only package server knows the proxy: frontend has the interface ProxyPort.
	{dir: "proxy/move", zone: shell, sees: []string{"base", "resp", "proxy/place", "client/topology/nodetable", "client", "client/topology"}},
	{dir: "proxy/backend/multiplex", zone: shell, sees: []string{"resp"}},
	{dir: "proxy/codis", zone: shell, sees: []string{"base", "client"}},
	{dir: "proxy/timer", zone: shell, sees: []string{"netloop"}},
	// Backend connections and the cache know no sessions.
	{dir: "proxy/backend", zone: shell, sees: []string{
		"base", "resp", "proxy/stats", "proxy/wire", "proxy/order", "proxy/dialect", "acl", "client", "netloop", "proxy/backend/multiplex", "proxy/timer"}},
	{dir: "proxy/cache", zone: shell, sees: []string{"base", "resp", "proxy/wire", "proxy/order", "netloop", "proxy/timer", "proxy/backend"}},
	// The proxy, without its program. It must not execute commands.
	{dir: "proxy", zone: shell, sees: []string{
		"internal/invariants", "base", "resp", "config", "proxy/place", "proxy/memcache", "proxy/stats", "client/topology", "proxy/move", "proxy/codis",
		"client/topology/nodetable",
		"proxy/wire", "proxy/order", "proxy/dialect", "proxy/timer", "proxy/backend", "proxy/cache", "acl", "pubsub", "tracking", "command", "client", "netloop"}},
	{dir: "server", zone: shell},
	// Nothing that runs a server depends on the operations that change a cluster from outside.
	{dir: "admin/text", zone: shell, sees: []string{}},
	{dir: "admin/plan", zone: pure, sees: []string{"base", "rules", "admin/text", "client/topology/nodetable"}},
	{dir: "admin", zone: shell, sees: []string{
		"base", "resp", "rules", "client/topology/nodetable", "admin/text", "admin/plan", "data", "command", "certs", "client", "client/topology", "metrics", "process",
		"proxy/place", "proxy/pools", "proxy/move", "proxy/codis"}},
	// Programs talk to servers over connections, so they need nothing that runs one.
	{dir: "programs", zone: shell, sees: []string{
		"base", "resp", "config", "rules", "client/topology/nodetable", "admin/text", "admin/plan", "admin", "data", "command", "certs", "client", "metrics", "netloop", "process", "persist/datadir", "proxy", "proxy/place", "proxy/pools", "client/topology", "proxy/move", "proxy/codis", "proxy/dialect", "proxy/cache"}},
	{dir: "cmd", zone: shell},

	{dir: "internal", zone: tool},
	{dir: "certs/certstest", zone: tool},
	{dir: "engine/enginetest", zone: tool},
	{dir: "server/servertest", zone: tool},
	{dir: "kvorumtest", zone: tool},
	{dir: "test", zone: outside},
	{dir: "bench", zone: outside},
}

// dependencies are the modules that code outside of test/ and bench/ may import, each with the
// design note that justifies it.
var dependencies = map[string]string{
	"github.com/BurntSushi/toml":         "docs/design/pool-migration.md",
	"github.com/klauspost/compress":      "docs/design/rdb.md",
	"github.com/minio/minio-go/v7":       "docs/design/backup.md",
	"github.com/pierrec/lz4/v4":          "docs/design/rdb.md",
	"github.com/nyaosorg/go-readline-ny": "docs/design/line-editing.md",
	"github.com/zeebo/xxh3":              "docs/design/rdb.md",
	"go.yaml.in/yaml/v4":                 "docs/design/yaml.md",
	"golang.org/x/crypto":                "docs/design/tls.md",
	"golang.org/x/sys":                   "docs/design/line-editing.md",
	"golang.org/x/term":                  "docs/design/line-editing.md",
	"golang.org/x/text":                  "docs/design/yaml.md",
}

// find returns the place in the layout of the layer that a package belongs to, or -1 if it has none.
func find(dir string) int {
	best, length := -1, 0
	for i := range layout {
		layerDir := layout[i].dir
		if len(layerDir) > length && strings.HasPrefix(dir+"/", layerDir+"/") {
			best, length = i, len(layerDir)
		}
	}
	return best
}

// matches does what path.Match does for the constant patterns in these tables.
func matches(pattern, dir string) bool {
	ok, err := path.Match(pattern, dir)
	if err != nil {
		panic("lint: bad pattern in a table: " + pattern)
	}
	return ok
}

func matchesAny(patterns []string, dir string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool { return matches(p, dir) })
}

// CheckArrows checks the imports against the layout. Test files may import everything except test/
// and bench/.
func CheckArrows(t *Tree) []Finding {
	var out []Finding
	for _, p := range t.Packages {
		if find(p.Dir) < 0 {
			out = append(out, Finding{p.Files[0].Path, "layout", fmt.Sprintf(
				"directory %s belongs to no layer: move it into one, or add a row to the table in internal/lint/layout.go and to ARCHITECTURE.md", p.Dir)})
			continue
		}
		for _, f := range p.Files {
			for _, spec := range f.AST.Imports {
				if msg := arrow(p.Dir, f.Test, importPath(spec)); msg != "" {
					out = append(out, Finding{t.pos(spec.Pos()), "arrow", msg})
				}
			}
		}
	}
	return sorted(out)
}

// programOf returns the top package of the program that a package belongs to, or "" if it belongs to none. The directory
// programs/kube holds several programs, and programs/cmdline is shared by all.
func programOf(dir string) string {
	parts := strings.Split(dir, "/")
	switch {
	case len(parts) < 2 || parts[0] != "programs" || parts[1] == "cmdline":
		return ""
	case parts[1] == "kube" && len(parts) > 2:
		return path.Join(parts[:3]...)
	}
	return path.Join(parts[:2]...)
}

// isInsideAnotherProgram reports whether the package from may not import the package to: a program is known to others only by its
// top package.
func isInsideAnotherProgram(from, to string) bool {
	program := programOf(to)
	return program != "" && to != program && programOf(from) != program
}

// arrow returns what is wrong with one import, or "". The package importer belongs to a layer.
func arrow(importer string, inTest bool, imp string) string {
	from := find(importer)
	dir, isOurs := ours(imp)
	if !isOurs {
		return foreignArrow(&layout[from], inTest, imp)
	}
	to := find(dir)
	if to < 0 || layout[from].zone == outside {
		return "" // a directory without a layer is reported once, for the directory itself
	}
	a, b := &layout[from], &layout[to]
	switch {
	case b.zone == outside:
		return fmt.Sprintf("nothing imports %s: move what is needed into a layer of its own", dir)
	case !inTest && isInsideAnotherProgram(importer, dir):
		return fmt.Sprintf("%s is the inside of another program: move what both need to programs/cmdline, admin or client", dir)
	case inTest || from == to:
		return ""
	case b.zone == tool && a.zone != tool:
		return fmt.Sprintf("%s is for tests only", dir)
	case to > from:
		return fmt.Sprintf("%s imports %s, whose layer %s is higher: arrows point down", a.dir, dir, b.dir)
	case a.sees != nil && !slices.Contains(a.sees, b.dir):
		return fmt.Sprintf("%s must not see %s, only %s", a.dir, dir, strings.Join(a.sees, ", "))
	}
	return ""
}

// foreignArrow checks an import from outside of this module. If the first element of the path has
// a dot, it is a module from the network; otherwise it belongs to the standard library.
func foreignArrow(from *layer, inTest bool, imp string) string {
	first, _, _ := strings.Cut(imp, "/")
	if !strings.Contains(first, ".") || from.zone == outside || inTest {
		return ""
	}
	for mod := range dependencies {
		if imp == mod || strings.HasPrefix(imp, mod+"/") {
			return ""
		}
	}
	return fmt.Sprintf("new dependency %s: argue for it in docs/design and add it to the table in internal/lint/layout.go", imp)
}

// importName returns the name that a file uses for an import, "" if the file does not import the
// path.
func importName(f *ast.File, imp string) string {
	for _, s := range f.Imports {
		if importPath(s) != imp {
			continue
		}
		if s.Name != nil {
			return s.Name.Name
		}
		if base := path.Base(imp); base != "v2" {
			return base
		}
		return path.Base(path.Dir(imp))
	}
	return ""
}
