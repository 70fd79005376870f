package lint

import (
	"fmt"
	"go/ast"
	"slices"
	"strings"
)

// ban is one thing that packages of some zones must not use. Test files may use everything.
type ban struct {
	name     string
	zones    []zone
	imports  []string            // import paths; '*' stands for one element
	harmless []string            // paths among imports that are allowed
	calls    map[string][]string // forbidden selectors by import path
	except   map[string][]string // if a path is here, only these selectors are allowed
	literals []string            // forbidden strings
	goStmt   bool
	initFn   bool
	dot      bool              // imports with the name '.' are forbidden
	allowed  map[string]string // packages that may use it, with the reason
	why      string            // what to use instead; it ends the message
}

var (
	pureZones = []zone{pure}
	allZones  = []zone{pure, shell}

	// edges are the pure packages that exist to use a part of the outside world.
	edges = map[string]string{
		"base/clock": "is the clock",
		"base/rng":   "seeds from the system",
		"base/vfs":   "is the file system",
		"base/vnet":  "is the network",
		"base/logx":  "writes the log and stamps its lines",
	}
)

// bans are all bans. Each entry in allowed has a reason.
var bans = []ban{
	{
		name: "wall clock", zones: pureZones, allowed: edges,
		calls: map[string][]string{"time": {
			"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "Tick", "NewTimer", "NewTicker"}},
		why: "time is an argument here; take it from clock at the edge",
	},
	{
		name: "network", zones: pureZones, allowed: edges,
		imports:  []string{"net", "net/*", "net/*/*"},
		harmless: []string{"net/netip"}, // opens no sockets
		why:      "sockets belong to the shell",
	},
	{
		name: "direct lookup", zones: []zone{shell},
		calls: map[string][]string{
			"net":        {"Dial", "DialTimeout", "Dialer", "DefaultResolver", "Resolver", "LookupHost", "LookupIP"},
			"crypto/tls": {"Dial", "DialWithDialer", "Dialer"},
		},
		allowed: map[string]string{
			"client/resolve":   "is the resolver",
			"process":          "the Unix sockets of systemd and syslog",
			"programs/restore": "probes the listeners of the local server",
		},
		why: "use client.Dialer or client/resolve, which get past a silent name server",
	},
	{
		name: "direct listener", zones: []zone{shell},
		calls: map[string][]string{"net": {"Listen", "ListenTCP", "ListenUDP", "ListenPacket", "InterfaceAddrs"}, "crypto/tls": {"Listen"}},
		allowed: map[string]string{
			"programs/backup":       "its metrics port",
			"programs/dashboard":    "does not run on virtual hosts",
			"programs/kube/pod":     "does not run on virtual hosts",
			"programs/proxy":        "its ports for statistics and metrics",
			"programs/proxy/member": "the API of Codis",
			"programs/up":           "starts real processes",
		},
		why: "use the vnet.Host, so that test/lab can run the code",
	},
	{
		name: "operating system", zones: pureZones, allowed: edges,
		imports: []string{"os", "os/*", "io/ioutil"},
		why:     "files go through vfs, everything else of the process belongs to the shell",
	},
	{
		name: "global random", zones: pureZones, allowed: map[string]string{"base/rng": "is the source"},
		except: map[string][]string{
			"math/rand":    {"New", "NewSource", "NewZipf", "Rand", "Source", "Source64", "Zipf"},
			"math/rand/v2": {"New", "NewPCG", "NewChaCha8", "NewZipf", "Rand", "Source", "PCG", "ChaCha8", "Zipf"},
		},
		why: "draw from an rng that was handed in, so that a seed replays the run",
	},
	{
		name: "shared memory", zones: pureZones,
		imports: []string{"sync", "sync/atomic"},
		allowed: map[string]string{
			"acl":           "a change of rules holds for all loops",
			"engine":        "settings and per-loop counters",
			"engine/gate":   "everybody passes it",
			"engine/tally":  "counters summed while loops count",
			"engine/upkeep": "figures that loops share",
			"data/compress": "all loops use the dictionaries",
			"data/keyspace": "shard locks",
			"data/load":     "all loops count the load of keys and slots",
			"data/mem":      "arena locks and byte counters",

			"internal/lockorder": "a table of all goroutines, in test builds",

			"feed":           "numbers of effects and rings between loops",
			"pubsub":         "subscriptions cross loops",
			"tracking":       "invalidations cross loops",
			"data/snapshot":  "loops copy, the encoder writes",
			"script":         "loops share the compiled scripts",
			"base/logx":      "any goroutine may log",
			"base/refusal":   "every loop refuses requests",
			"base/clock":     "the coarse time is read by every loop",
			"base/vfs":       "the file system in memory is shared like a real one",
			"base/vfs/errfs": "tests inject faults from beside",
		},
		why: "callers of this layer hold a lock or own the data; see its package doc",
	},
	{
		name: "go statement", zones: pureZones, goStmt: true,
		allowed: map[string]string{"feed": "the sequencer", "base/logx": "a write to a stalled disk must not block its caller"},
		why:     "goroutines are started by the shell; every one is listed in docs/design/concurrency.md",
	},
	{
		name: "unsafe", zones: allZones, imports: []string{"unsafe"},
		allowed: map[string]string{
			"data/mem":  "handles to addresses",
			"resp":      "bytes and strings without a copy",
			"data/ds/*": "structures in off-heap memory",
			"netloop":   "system calls",

			"netloop/region": "memory from the system that grows in place",
			"netloop/sock":   "system calls",
			"netloop/uring":  "memory that is shared with the kernel",

			"script/lua": "values of 16 bytes that the collector can follow",
		},
		why: "keep bytes behind a view of mem",
	},
	{
		name: "replication ID by name", zones: allZones, literals: []string{"master_replid", "master_replid2"},
		allowed: map[string]string{"base/nodeinfo": "parses INFO", "server": "writes INFO"},
		why:     "read nodeinfo.Status.Position, and compare with package lineage",
	},
	{
		name: "cgo", zones: allZones, imports: []string{"C"},
		why: "the program is one static binary",
	},
	{
		name: "init function", zones: allZones, initFn: true,
		why: "build tables as literals or in a constructor",
	},
	{
		name: "dot import", zones: allZones, dot: true,
		why: "the reader must see where a name comes from",
	},
}

// CheckBans reports forbidden things that are used outside of the packages where they are
// allowed.
func CheckBans(t *Tree) []Finding {
	var out []Finding
	for _, p := range t.Packages {
		r := find(p.Dir)
		if r < 0 {
			continue // CheckArrows reports it
		}
		for _, f := range p.Files {
			if f.Test {
				continue
			}
			for i := range bans {
				b := &bans[i]
				if slices.Contains(b.zones, layout[r].zone) && !b.allows(p.Dir) {
					out = append(out, b.check(t, f)...)
				}
			}
		}
	}
	return sorted(out)
}

func (b *ban) allows(dir string) bool {
	for pattern := range b.allowed {
		if matches(pattern, dir) {
			return true
		}
	}
	return false
}

func (b *ban) finding(pos, what string) Finding {
	return Finding{pos, "ban", fmt.Sprintf("%s (%s): %s", what, b.name, b.why)}
}

func (b *ban) check(t *Tree, f *File) []Finding {
	var out []Finding
	for _, s := range f.AST.Imports {
		if matchesAny(b.imports, importPath(s)) && !slices.Contains(b.harmless, importPath(s)) {
			out = append(out, b.finding(t.pos(s.Pos()), fmt.Sprintf("import %q", importPath(s))))
		}
		if b.dot && s.Name != nil && s.Name.Name == "." {
			out = append(out, b.finding(t.pos(s.Pos()), fmt.Sprintf("import . %q", importPath(s))))
		}
	}
	if len(b.literals) > 0 {
		for n := range ast.Preorder(f.AST) {
			if l, ok := n.(*ast.BasicLit); ok && slices.Contains(b.literals, strings.Trim(l.Value, "\"`")) {
				out = append(out, b.finding(t.pos(l.Pos()), l.Value))
			}
		}
	}
	if b.initFn {
		for _, d := range f.AST.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv == nil && fn.Name.Name == "init" {
				out = append(out, b.finding(t.pos(fn.Pos()), "func init"))
			}
		}
	}
	if b.goStmt || b.calls != nil || b.except != nil {
		out = append(out, b.checkBody(t, f)...)
	}
	return out
}

// checkBody finds go statements and selectors of the named imports. A local variable with the
// name of an import is mistaken for it: the variable must be renamed.
func (b *ban) checkBody(t *Tree, f *File) []Finding {
	banned := map[string][]string{} // forbidden selectors by the local name of their import
	only := map[string][]string{}
	for imp, sels := range b.calls {
		if name := importName(f.AST, imp); name != "" {
			banned[name] = sels
		}
	}
	for imp, sels := range b.except {
		if name := importName(f.AST, imp); name != "" {
			only[name] = sels
		}
	}
	var out []Finding
	ast.Inspect(f.AST, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GoStmt:
			if b.goStmt {
				out = append(out, b.finding(t.pos(n.Pos()), "go"))
			}
		case *ast.SelectorExpr:
			x, ok := n.X.(*ast.Ident)
			if !ok {
				return true
			}
			allowed, limited := only[x.Name]
			if slices.Contains(banned[x.Name], n.Sel.Name) || limited && !slices.Contains(allowed, n.Sel.Name) {
				out = append(out, b.finding(t.pos(n.Pos()), x.Name+"."+n.Sel.Name))
			}
		}
		return true
	})
	return out
}
