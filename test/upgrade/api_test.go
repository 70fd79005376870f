package upgrade

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The api.txt of a release has one line for each feature of its Go API, like api/go1.txt of Go. A line that this tree lacks is a break.
//
// Pinned are all exported names of the offered packages, and the types of this module that they expose, transitively, with their exported
// fields and methods. The walk stops at opaqueTypes. Parameter names and the values of constants are not pinned.

var offeredPackages = []string{"kvorum/client", "kvorum/kvorumtest", "kvorum/resp", "kvorum/server", "kvorum/server/servertest"}

// argumentMakers are the names in other packages by which a user gets the arguments of server.New and servertest.StartOn.
var argumentMakers = []string{"kvorum/base/logx.New", "kvorum/base/vfs.NewMem", "kvorum/base/vfs.OS", "kvorum/config.New"}

// opaqueTypes are pinned by name only. Server exposes them in the methods that command handlers call back, and in Files. Nobody needs their
// members to start, configure or stop a server, and these lead into the engine and the keyspace, which must remain free to change.
var opaqueTypes = []string{"kvorum/command.Session", "kvorum/command.Task", "kvorum/persist.Store"}

func TestGoAPIStays(t *testing.T) {
	t.Parallel()
	now := goAPI(t, "../..")
	for _, path := range samples(t, "api.txt") {
		for _, line := range missingFrom(now, strings.Split(strings.TrimSpace(readText(t, path)), "\n")) {
			t.Errorf("%s: removed or changed: %s", path, line)
		}
	}
}

// missingFrom returns the lines of was that now lacks.
func missingFrom(now, was []string) []string {
	return slices.DeleteFunc(slices.Clone(was), func(line string) bool { return slices.Contains(now, line) })
}

// goAPI returns the features of the source tree at root. go list inherits GOFLAGS, so it finds the export data in the build cache.
func goAPI(t *testing.T, root string) []string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.Command("go", append([]string{"list", "-export", "-deps", "-f", "{{.ImportPath}}\t{{.Export}}"}, offeredPackages...)...)
	cmd.Dir, cmd.Stderr = root, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, &stderr)
	}
	exportFiles := map[string]string{}
	for line := range strings.SplitSeq(string(out), "\n") {
		path, file, _ := strings.Cut(line, "\t")
		exportFiles[path] = file
		if dir, ok := strings.CutPrefix(path, "kvorum/"); ok {
			// Reading the directory makes go test drop its cached result when a file there changes.
			_, err := os.ReadDir(filepath.Join(root, dir))
			must(t, err)
		}
	}
	packages := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(exportFiles[path]) })
	scope := func(path string) *types.Scope {
		pkg, err := packages.Import(path)
		must(t, err)
		return pkg.Scope()
	}
	var roots []types.Object
	for _, path := range offeredPackages {
		roots = append(roots, exported(scope(path))...)
	}
	for _, maker := range argumentMakers {
		path, name, _ := strings.Cut(maker, ".")
		if obj := scope(path).Lookup(name); obj != nil {
			roots = append(roots, obj)
		}
	}
	return features(roots, scope)
}

func exported(scope *types.Scope) (objects []types.Object) {
	for _, name := range scope.Names() {
		if token.IsExported(name) {
			objects = append(objects, scope.Lookup(name))
		}
	}
	return objects
}

// features returns the sorted features of roots and of the types that they expose. scope returns all declarations of a package.
func features(roots []types.Object, scope func(path string) *types.Scope) []string {
	w := apiWalker{queue: roots, scope: scope}
	for i := 0; i < len(w.queue); i++ {
		w.object(w.queue[i])
	}
	slices.Sort(w.lines)
	return slices.Compact(w.lines)
}

// apiWalker is a breadth-first search over declarations.
type apiWalker struct {
	scope func(path string) *types.Scope
	queue []types.Object // all declarations found so far
	pkg   *types.Package // of the declaration that is being described
	lines []string
}

func (w *apiWalker) emit(format string, args ...any) {
	w.lines = append(w.lines, "pkg "+w.pkg.Path()+", "+fmt.Sprintf(format, args...))
}

func (w *apiWalker) enqueue(obj types.Object) {
	if obj.Pkg() != nil && strings.HasPrefix(obj.Pkg().Path(), "kvorum/") && !slices.Contains(w.queue, obj) {
		w.queue = append(w.queue, obj)
	}
}

func (w *apiWalker) object(obj types.Object) {
	w.pkg = obj.Pkg()
	switch obj := obj.(type) {
	case *types.Const:
		w.emit("const %s %s", obj.Name(), w.text(obj.Type()))
	case *types.Var:
		w.emit("var %s %s", obj.Name(), w.text(obj.Type()))
	case *types.Func:
		w.emit("func %s%s", obj.Name(), w.signature(obj.Signature()))
	case *types.TypeName:
		switch {
		case slices.Contains(opaqueTypes, w.pkg.Path()+"."+obj.Name()):
			w.emit("type %s", obj.Name())
		case obj.IsAlias():
			w.emit("type %s = %s", obj.Name(), w.text(obj.Type()))
		default:
			w.definedType(obj.Name(), obj.Type())
		}
	}
}

func (w *apiWalker) definedType(name string, typ types.Type) {
	switch under := typ.Underlying().(type) {
	case *types.Struct:
		w.emit("type %s struct", name)
		for field := range under.Fields() {
			if field.Exported() && field.Embedded() {
				w.emit("type %s struct, embedded %s", name, w.text(field.Type()))
			} else if field.Exported() {
				w.emit("type %s struct, %s %s", name, field.Name(), w.text(field.Type()))
			}
		}
	case *types.Interface:
		w.emit("type %s interface", name)
		var methods []string
		sealed := false
		for method := range under.Methods() {
			methods = append(methods, method.Name())
			sealed = sealed || !method.Exported()
		}
		if !sealed { // users can implement the interface, so a new method is a break
			w.emit("type %s interface { %s }", name, strings.Join(methods, ", "))
		}
	default:
		w.emit("type %s %s", name, w.text(under))
		for _, obj := range exported(w.scope(w.pkg.Path())) {
			if _, ok := obj.(*types.Const); ok && obj.Type() == typ {
				w.enqueue(obj)
			}
		}
	}
	// A method of T is also listed for *T, so that a pointer receiver may become a value receiver, but not the reverse.
	for _, receiver := range []types.Type{typ, types.NewPointer(typ)} {
		for selection := range types.NewMethodSet(receiver).Methods() {
			if method := selection.Obj().(*types.Func); method.Exported() {
				w.emit("method (%s) %s%s", w.text(receiver), method.Name(), w.signature(method.Signature()))
			}
		}
	}
}

func (w *apiWalker) signature(sig *types.Signature) string {
	return strings.TrimPrefix(w.text(sig), "func")
}

// text returns a type as api.txt spells it, and enqueues the declarations that it mentions.
func (w *apiWalker) text(typ types.Type) string {
	return strings.ReplaceAll(types.TypeString(w.canonical(typ), types.RelativeTo(w.pkg)), "interface{}", "any")
}

// canonical returns a type without aliases and parameter names.
func (w *apiWalker) canonical(typ types.Type) types.Type {
	switch typ := types.Unalias(typ).(type) {
	case *types.Basic:
		return types.Typ[typ.Kind()] // byte is uint8
	case *types.Pointer:
		return types.NewPointer(w.canonical(typ.Elem()))
	case *types.Slice:
		return types.NewSlice(w.canonical(typ.Elem()))
	case *types.Array:
		return types.NewArray(w.canonical(typ.Elem()), typ.Len())
	case *types.Chan:
		return types.NewChan(typ.Dir(), w.canonical(typ.Elem()))
	case *types.Map:
		return types.NewMap(w.canonical(typ.Key()), w.canonical(typ.Elem()))
	case *types.Signature:
		return types.NewSignatureType(nil, nil, nil, w.unnamed(typ.Params()), w.unnamed(typ.Results()), typ.Variadic())
	case *types.Named:
		w.enqueue(typ.Obj())
		for arg := range typ.TypeArgs().Types() {
			w.canonical(arg)
		}
		return typ
	default: // literal structs and interfaces are compared as they are written
		return typ
	}
}

func (w *apiWalker) unnamed(tuple *types.Tuple) *types.Tuple {
	var vars []*types.Var
	for v := range tuple.Variables() {
		vars = append(vars, types.NewParam(token.NoPos, nil, "", w.canonical(v.Type())))
	}
	return types.NewTuple(vars...)
}

func TestAPICheckTellsBreaksFromCompatibleChanges(t *testing.T) {
	t.Parallel()
	const released = `package p
		const Limit = 1
		var ErrClosed error
		type Conn struct { Name string; private int }
		func (Conn) Addr() string
		func (*Conn) Close() error
		func Dial(address string, warn func(text []byte), more ...any) (*Conn, error)
		type FS interface { Open() }
		type Sealed interface { seal() }
		func Stats() map[string][]*exposed
		type exposed struct { Count int }`
	api := func(source string) []string {
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, "p.go", source, 0)
		must(t, err)
		pkg, err := (&types.Config{IgnoreFuncBodies: true}).Check("kvorum/p", files, []*ast.File{file}, nil)
		must(t, err)
		return features(exported(pkg.Scope()), func(string) *types.Scope { return pkg.Scope() })
	}
	for _, change := range []struct {
		from, to string
		breaks   bool
	}{
		{"const Limit = 1", "", true},
		{"ErrClosed error", "ErrClosed string", true},
		{"Name string;", "", true},
		{"func Dial", "func Connect", true},
		{"address string", "address int", true},
		{"...any", "[]any", true},
		{"Close() error", "Close()", true},
		{"(Conn) Addr", "(*Conn) Addr", true},
		{"Open()", "Open(); Stat()", true},
		{"Open()", "Open(); seal()", true},
		{"Open()", "Open(string)", true},
		{"Count int", "Count int64", true},

		{"const Limit = 1", "const Limit = 2; func New(); func (*Conn) Flush()", false},
		{"private int", "Added bool", false},
		{"address string", "addr string", false},
		{"text []byte", "line []uint8", false},
		{"...any", "...interface{}", false},
		{"(*Conn, error)", "(c *Conn, err error)", false},
		{"(*Conn) Close", "(Conn) Close", false},
		{"seal()", "seal(); Added()", false},
	} {
		wantParts(t, released, change.from)
		missing := missingFrom(api(strings.Replace(released, change.from, change.to, 1)), api(released))
		if (len(missing) > 0) != change.breaks {
			t.Errorf("%q becomes %q: want a break: %t, have %q", change.from, change.to, change.breaks, missing)
		}
	}
}
