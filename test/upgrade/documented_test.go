package upgrade

import (
	"maps"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"kvorum/config"
	"kvorum/test/peer"
)

// Users' scripts, dashboards and values files may use every name that a release has documented.
func TestDocumentedNamesStay(t *testing.T) {
	t.Parallel()
	documented := map[string][]string{}
	for line := range strings.Lines(readText(t, "testdata/documented.txt")) {
		if kind, names, _ := strings.Cut(line, ":"); line[0] != '#' {
			documented[kind] = append(documented[kind], strings.Fields(names)...)
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(documented)) {
		exists := namesOf(t, kind)
		if missing := slices.DeleteFunc(documented[kind], exists); len(missing) > 0 {
			t.Errorf("%s: this tree lacks %q", kind, missing)
		}
	}
}

// namesOf returns a function that reports whether this tree has a name of some kind. test/reference keeps the pages equal to the code.
func namesOf(t *testing.T, kind string) (exists func(name string) bool) {
	in := func(pattern, text string) func(string) bool {
		names := regexp.MustCompile(pattern).FindAllString(text, -1)
		return func(name string) bool { return slices.Contains(names, name) }
	}
	help := func(args ...string) string {
		out, err := exec.Command(peer.Binary(t), append([]string{"help"}, args...)...).Output()
		must(t, err)
		return string(out)
	}
	switch kind, program, _ := strings.Cut(kind, " "); kind {
	case "program":
		list := help()
		return func(name string) bool { return strings.Contains(list, "\n  "+name+" ") }
	case "option":
		return in(`[\w-]+`, help(program))
	case "directive":
		return func(name string) bool { _, known := config.Lookup(name); return known }
	case "info":
		return in(`\w+`, readText(t, "../../docs/reference/info.md"))
	case "metric":
		return in(`\w+`, readText(t, "../../docs/reference/metrics.md"))
	case "value":
		var values map[string]any
		must(t, yaml.Load([]byte(readText(t, "../../contrib/chart/values.yaml")), &values))
		return func(path string) bool { return hasPath(values, path) }
	}
	t.Fatalf("unknown kind %q", kind)
	return nil
}

// hasPath reports whether nested maps have keys, which are joined by dots. The last key may have dots itself.
func hasPath(values map[string]any, path string) bool {
	_, found := values[path]
	key, rest, nested := strings.Cut(path, ".")
	inner, _ := values[key].(map[string]any)
	return found || nested && hasPath(inner, rest)
}
