package lint

import (
	"fmt"
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strings"
)

// retiredWord is a homemade word that names must not contain, because the field has one that readers search for.
type retiredWord struct {
	forms   string   // in lower case, separated by spaces
	instead string   // the field's words
	dirs    []string // if not nil, the word is retired only in these directories and below; elsewhere it has another meaning
}

var retiredWords = []retiredWord{
	{forms: "most", instead: "Max at the end of the name, limit or largest"},
	{forms: "look looks looked looking", instead: "poll, check, refresh, inspect or lookup"},
	{forms: "tell tells telling told untold", instead: "notify, report, announce or logged"},
	{forms: "news", instead: "update"},
	{forms: "room rooms", instead: "capacity, space, free, headroom or reserve"},
	{forms: "due dues", instead: "expiry, deadline, pending or ready"},
	{forms: "overdue", instead: "late or expired"},
	{forms: "patience patient patiently impatient", instead: "timeout, grace or wait"},
	{forms: "sight sights", instead: "view"},
	{forms: "hurry hurries hurried hurrying", instead: "flushNow, pollNow, wake or urgent"},
	{forms: "heir heirs", instead: "successor or candidate"},
	{forms: "figure figures", instead: "stats, metrics or counters"},
	{forms: "keeper keepers", instead: "what it does: visitor, maintainer, supervisor, reconciler"},
	{forms: "judge judges judged judging judgement judgment", instead: "what it decides"},
	{forms: "apart", instead: "separate, distinct, gap or interval"},
	{forms: "siting", instead: "placement"},
	{forms: "bequest", instead: "inherited listeners"},
	{forms: "custody", instead: "owner token"},
	{forms: "vet vets vetted vetting", instead: "validate"},
	{forms: "ear ears hearer hearers voice voices", instead: "subscriber connection"},
	{forms: "bell bells", instead: "waiters or wakeup"},
	{forms: "errand errands", instead: "subrequest"},
	{forms: "guest guests", instead: "local client"},
	{forms: "trunk trunks", instead: "multiplexed connection"},
	{forms: "parcel parcels", instead: "batch"},
	{forms: "era eras", instead: "generation"},
	{forms: "polite", instead: "leader stickiness"},
	{forms: "lonely", instead: "bootstrapping"},
	{forms: "deserted", instead: "quorum lost"},
	{forms: "deaf", instead: "what is refused or dropped"},
	{forms: "folder folders", instead: "dir"},
	{forms: "rights", instead: "permissions"},
	{forms: "picture pictures", instead: "overview or snapshot"},

	{forms: "survey surveys surveyed surveying", instead: "preVote", dirs: quorumDirs},
	{forms: "fence fences fenced fencing", instead: "prepare", dirs: quorumDirs},
	{forms: "safe safety", instead: "committed", dirs: []string{"rules/quorum", "nodes/quorum", "frontend"}},
	{forms: "gate gates", instead: "commit tracker", dirs: quorumDirs},
	{forms: "ticket tickets", instead: "sequence number", dirs: quorumDirs},
	{forms: "history histories", instead: "replID", dirs: []string{"rules", "nodes", "persist", "feed"}},
	{forms: "alone", instead: "exclusive", dirs: []string{"engine"}},
	{forms: "gather gathers gathered gathering", instead: "coalesce, bootstrap or collect", dirs: []string{"proxy", "programs/kube"}},
	{forms: "link links peer peers branch branches", instead: "conn, backend or loopPool", dirs: []string{"proxy"}},
	{forms: "route routes", instead: "proxy or dispatch", dirs: []string{"proxy"}},
	{forms: "debt debts", instead: "pending replies", dirs: []string{"proxy"}},
}

var quorumDirs = []string{"rules/quorum", "nodes/quorum"}

// allowedPhrases are pairs of words in which the second one is not jargon.
var allowedPhrases = []string{"at most", "zoo keeper"}

// keptName is a name in one package that keeps a retired word.
type keptName struct {
	dir, name, reason string
}

var keptNames = []keptName{
	{"persist", "aofHistory", "the AOF's history file has this name on disk"},
	{"persist", "history", "the same file"},
	{"persist/datadir", "historyDeleted", "the same file"},
}

var (
	// wordInName matches the words of a name in camelCase. An acronym falls into letters, so it never reads as a retired word.
	wordInName = regexp.MustCompile(`[A-Z]?[a-z]+|[A-Z]`)

	testFunction = regexp.MustCompile(`^(Test|Fuzz|Benchmark|Example)($|[^a-z])`)
)

// CheckWords reports declared names that contain a retired word, and kept names that no declaration needs.
// The names of test functions are sentences, and may use any word.
func CheckWords(t *Tree, kept []keptName) []Finding {
	var out []Finding
	needed := make([]bool, len(kept))
	for _, p := range t.Packages {
		retired := retiredIn(p.Dir)
		for _, id := range declaredNames(p) {
			word := firstRetired(id.Name, retired)
			if word == "" {
				continue
			}
			if i := slices.IndexFunc(kept, func(k keptName) bool { return k.dir == p.Dir && k.name == id.Name }); i >= 0 {
				needed[i] = true
				continue
			}
			out = append(out, Finding{t.pos(id.Pos()), "word", fmt.Sprintf("%s has the retired word %q: say %s", id.Name, word, retired[word])})
		}
	}
	for i, k := range kept {
		if !needed[i] {
			out = append(out, Finding{"internal/lint/words.go", "word", fmt.Sprintf("%s needs no exception for %s: remove the row", k.dir, k.name)})
		}
	}
	return sorted(out)
}

// retiredIn maps each form of the words that are retired in a directory to the words to use instead.
func retiredIn(dir string) map[string]string {
	retired := map[string]string{}
	for _, w := range retiredWords {
		if w.dirs == nil || slices.ContainsFunc(w.dirs, func(top string) bool { return strings.HasPrefix(dir+"/", top+"/") }) {
			for form := range strings.FieldsSeq(w.forms) {
				retired[form] = w.instead
			}
		}
	}
	return retired
}

// firstRetired returns the first retired word of a name, in lower case, or "".
func firstRetired(name string, retired map[string]string) string {
	previous := ""
	for _, word := range wordInName.FindAllString(name, -1) {
		word = strings.ToLower(word)
		if retired[word] != "" && !slices.Contains(allowedPhrases, previous+" "+word) {
			return word
		}
		previous = word
	}
	return ""
}

// declaredNames returns the names that a package declares at any depth, except those of test functions and those in generated files.
func declaredNames(p *Package) (names []*ast.Ident) {
	for _, f := range p.Files {
		if f.Generated {
			continue
		}
		for n := range ast.Preorder(f.AST) {
			if fn, ok := n.(*ast.FuncDecl); ok && f.Test && fn.Recv == nil && testFunction.MatchString(fn.Name.Name) {
				continue
			}
			names = append(names, declaredBy(n)...)
		}
	}
	return names
}

// declaredBy returns the names that a node declares itself, without those of its children.
func declaredBy(n ast.Node) []*ast.Ident {
	switch n := n.(type) {
	case *ast.FuncDecl:
		return []*ast.Ident{n.Name}
	case *ast.TypeSpec:
		return []*ast.Ident{n.Name}
	case *ast.LabeledStmt:
		return []*ast.Ident{n.Label}
	case *ast.ValueSpec:
		return n.Names
	case *ast.Field: // also parameters, results and the methods of interfaces
		return n.Names
	case *ast.AssignStmt:
		return definedBy(n.Tok, n.Lhs...)
	case *ast.RangeStmt:
		return definedBy(n.Tok, n.Key, n.Value)
	}
	return nil
}

// definedBy returns the variables on the left of an operator, if that is :=.
func definedBy(operator token.Token, left ...ast.Expr) (names []*ast.Ident) {
	for _, e := range left {
		if id, ok := e.(*ast.Ident); ok && operator == token.DEFINE {
			names = append(names, id)
		}
	}
	return names
}
