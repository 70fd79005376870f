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

// room is a folder with all packages below it, except those that have a row of their own.
type room struct {
	folder string
	zone   zone
	sees   []string // if not nil, the only other rooms of this module that the room may import
}

// layout lists the rooms from the lowest up. A package may import its own room and all rooms above
// its row. A folder without a room fails CheckArrows.
var layout = []room{
	{folder: "internal/invariants", zone: pure},
	{folder: "internal/lockorder", zone: pure},
	{folder: "base", zone: pure},
	{folder: "resp", zone: pure},
	{folder: "config", zone: pure},
	// Machines see only bytes and time: no data.
	{folder: "rules", zone: pure, sees: []string{"internal/invariants", "base", "resp", "config"}},
	{folder: "proxy/place", zone: pure, sees: []string{"base"}},
	{folder: "proxy/pools", zone: pure, sees: []string{"base", "config", "proxy/place"}},
	{folder: "proxy/memcache", zone: pure, sees: []string{"base"}},
	{folder: "proxy/stats", zone: pure, sees: []string{"proxy/place"}},
	{folder: "proxy/wire", zone: pure, sees: []string{"base", "resp"}},
	{folder: "proxy/order", zone: pure, sees: []string{"base", "resp"}},
	{folder: "proxy/dialect", zone: pure, sees: []string{"proxy/memcache", "proxy/wire", "proxy/order"}},
	{folder: "client/topology/nodetable", zone: pure, sees: []string{"base"}},
	{folder: "data", zone: pure, sees: []string{"internal/invariants", "internal/lockorder", "base", "resp"}},
	{folder: "acl", zone: pure},
	{folder: "pubsub", zone: pure},
	{folder: "tracking", zone: pure},
	{folder: "script", zone: pure},
	{folder: "feed", zone: pure},
	{folder: "command", zone: pure},
	{folder: "engine", zone: pure},

	{folder: "certs", zone: shell},
	{folder: "client", zone: shell},
	{folder: "client/topology", zone: shell, sees: []string{"base", "resp", "client/topology/nodetable", "client"}},
	{folder: "metrics", zone: shell, sees: []string{"base"}},
	{folder: "netloop", zone: shell},
	{folder: "process", zone: shell},
	{folder: "remote", zone: shell},
	// Programs that prepare a start ask the same code as the server what it will load.
	{folder: "persist/datadir", zone: shell, sees: []string{"base", "config", "data", "client"}},
	{folder: "persist", zone: shell},
	{folder: "frontend", zone: shell},
	{folder: "nodes", zone: shell},
	// Of the data server only package server knows the proxy: frontend has the interface ProxyPort.
	{folder: "proxy/move", zone: shell, sees: []string{"base", "resp", "proxy/place", "client/topology/nodetable", "client", "client/topology"}},
	{folder: "proxy/backend/multiplex", zone: shell, sees: []string{"resp"}},
	{folder: "proxy/codis", zone: shell, sees: []string{"base", "client"}},
	{folder: "proxy/timer", zone: shell, sees: []string{"netloop"}},
	// Backend connections and the cache know no sessions.
	{folder: "proxy/backend", zone: shell, sees: []string{
		"base", "resp", "proxy/stats", "proxy/wire", "proxy/order", "proxy/dialect", "acl", "client", "netloop", "proxy/backend/multiplex", "proxy/timer"}},
	{folder: "proxy/cache", zone: shell, sees: []string{"base", "resp", "proxy/wire", "proxy/order", "netloop", "proxy/timer", "proxy/backend"}},
	// The proxy, without its program. It must not execute commands.
	{folder: "proxy", zone: shell, sees: []string{
		"internal/invariants", "base", "resp", "config", "proxy/place", "proxy/memcache", "proxy/stats", "client/topology", "proxy/move", "proxy/codis",
		"client/topology/nodetable",
		"proxy/wire", "proxy/order", "proxy/dialect", "proxy/timer", "proxy/backend", "proxy/cache", "acl", "tracking", "command", "client", "netloop"}},
	{folder: "server", zone: shell},
	// Nothing that runs a server depends on the operations that change a cluster from outside.
	{folder: "admin/text", zone: shell, sees: []string{}},
	{folder: "admin/plan", zone: pure, sees: []string{"base", "rules", "admin/text", "client/topology/nodetable"}},
	{folder: "admin", zone: shell, sees: []string{
		"base", "resp", "rules", "client/topology/nodetable", "admin/text", "admin/plan", "data", "command", "certs", "client", "client/topology", "metrics", "process",
		"proxy/place", "proxy/pools", "proxy/move", "proxy/codis"}},
	// Programs talk to servers over connections, so they need nothing that runs one.
	{folder: "programs", zone: shell, sees: []string{
		"base", "resp", "config", "rules", "client/topology/nodetable", "admin/text", "admin/plan", "admin", "data", "command", "certs", "client", "metrics", "netloop", "process", "persist/datadir", "proxy", "proxy/place", "proxy/pools", "client/topology", "proxy/move", "proxy/codis", "proxy/dialect", "proxy/cache"}},
	{folder: "cmd", zone: shell},

	{folder: "internal", zone: tool},
	{folder: "certs/certstest", zone: tool},
	{folder: "engine/enginetest", zone: tool},
	{folder: "server/servertest", zone: tool},
	{folder: "kvorumtest", zone: tool},
	{folder: "test", zone: outside},
	{folder: "bench", zone: outside},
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
}

// find returns the place in the layout of the room that a package belongs to, or -1 if it has none.
func find(dir string) int {
	best, length := -1, 0
	for i := range layout {
		folder := layout[i].folder
		if len(folder) > length && strings.HasPrefix(dir+"/", folder+"/") {
			best, length = i, len(folder)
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
				"folder %s belongs to no room: move it into one, or add a row to the table in internal/lint/layout.go and to ARCHITECTURE.md", p.Dir)})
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

// programOf returns the top package of the program that a package belongs to, or "" if it belongs to none. The folder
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

// arrow returns what is wrong with one import, or "". The package importer belongs to a room.
func arrow(importer string, inTest bool, imp string) string {
	from := find(importer)
	dir, isOurs := ours(imp)
	if !isOurs {
		return foreignArrow(&layout[from], inTest, imp)
	}
	to := find(dir)
	if to < 0 || layout[from].zone == outside {
		return "" // a folder without a room is reported once, for the folder itself
	}
	a, b := &layout[from], &layout[to]
	switch {
	case b.zone == outside:
		return fmt.Sprintf("nothing imports %s: move what is needed into a room of its own", dir)
	case !inTest && isInsideAnotherProgram(importer, dir):
		return fmt.Sprintf("%s is the inside of another program: move what both need to programs/cmdline, admin or client", dir)
	case inTest || from == to:
		return ""
	case b.zone == tool && a.zone != tool:
		return fmt.Sprintf("%s is for tests only", dir)
	case to > from:
		return fmt.Sprintf("%s imports %s, whose room %s is higher: arrows point down", a.folder, dir, b.folder)
	case a.sees != nil && !slices.Contains(a.sees, b.folder):
		return fmt.Sprintf("%s must not see %s, only %s", a.folder, dir, strings.Join(a.sees, ", "))
	}
	return ""
}

// foreignArrow checks an import from outside of this module. If the first element of the path has
// a dot, it is a module from the network; otherwise it belongs to the standard library.
func foreignArrow(from *room, inTest bool, imp string) string {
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
