package lint

import (
	"fmt"
	"go/ast"
	"go/types"
	"regexp"
)

var (
	// harmlessCall matches the functions that may run after a failure: they make or inspect an error, only check, or clean up.
	harmlessCall = regexp.MustCompile(`^(errors\.New|fmt\.Errorf|pendingf|client\.ErrorOf|(.*\.)?(Err|Failed|Close|[Cc]heck([A-Z]\w*)?))$`)

	errorVariable = regexp.MustCompile(`^err($|[A-Z])|Err$`)
)

// CheckSequences reports cmp.Or(a(), b()) for errors. It reads like "a, then b", but Go runs b although a has failed.
func CheckSequences(t *Tree) []Finding {
	var out []Finding
	for _, p := range t.Packages {
		returnsError := errorFunctions(p)
		for _, f := range p.Files {
			or := importName(f.AST, "cmp") + ".Or"
			ast.PreorderStack(f.AST, nil, func(n ast.Node, stack []ast.Node) bool {
				call, ok := n.(*ast.CallExpr)
				if !ok || len(call.Args) < 2 || types.ExprString(call.Fun) != or {
					return true
				}
				if !isUsedAsError(call, stack) && !hasErrorArgument(call, returnsError) {
					return true
				}
				for _, arg := range call.Args[1:] {
					if later, ok := arg.(*ast.CallExpr); ok && !harmlessCall.MatchString(types.ExprString(later.Fun)) {
						msg := fmt.Sprintf("cmp.Or calls %s although an earlier argument has failed: write one step below the other", types.ExprString(later.Fun))
						out = append(out, Finding{t.pos(later.Pos()), "sequence", msg})
					}
				}
				return true
			})
		}
	}
	return sorted(out)
}

// The checkers know no types, so the rest tells errors from other values by declarations and names.

// errorFunctions says for the name of each function and method of a package whether all of that name return an error.
func errorFunctions(p *Package) map[string]bool {
	returnsError := map[string]bool{}
	for _, f := range p.Files {
		for _, d := range f.AST.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok {
				soFar, seen := returnsError[fn.Name.Name]
				returnsError[fn.Name.Name] = (soFar || !seen) && endsWithError(fn.Type)
			}
		}
	}
	return returnsError
}

func endsWithError(fn *ast.FuncType) bool {
	return fn.Results.NumFields() > 0 && types.ExprString(fn.Results.List[len(fn.Results.List)-1].Type) == "error"
}

func hasErrorArgument(call *ast.CallExpr, returnsError map[string]bool) bool {
	for _, arg := range call.Args {
		if inner, ok := arg.(*ast.CallExpr); ok && returnsError[lastName(inner.Fun)] || errorVariable.MatchString(lastName(arg)) {
			return true
		}
	}
	return false
}

// isUsedAsError reports whether a call's value is assigned to an error variable, or returned as an error. stack encloses the call.
func isUsedAsError(call *ast.CallExpr, stack []ast.Node) bool {
	switch parent := stack[len(stack)-1].(type) {
	case *ast.AssignStmt:
		return parent.Rhs[len(parent.Rhs)-1] == call && errorVariable.MatchString(lastName(parent.Lhs[len(parent.Lhs)-1]))
	case *ast.ReturnStmt:
		return parent.Results[len(parent.Results)-1] == call && endsWithError(innermostFunction(stack))
	}
	return false
}

func innermostFunction(stack []ast.Node) (fn *ast.FuncType) {
	for _, n := range stack {
		switch n := n.(type) {
		case *ast.FuncDecl:
			fn = n.Type
		case *ast.FuncLit:
			fn = n.Type
		}
	}
	return fn
}

// lastName returns c for c and a.b.c, and "" for other expressions.
func lastName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}
