package host

// People edit projectFile, for example to rotate a password. These checks find the edits that would not do what they seem to.

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"kvorum/base/typo"
)

// checkProjectNames refuses a projectFile with an unknown name that resembles a missing one: the key "synch" would turn synchronous
// replication off. Other unknown names may be comments, or come from a later version.
func checkProjectNames(dir directory) error {
	content, err := dir.read(projectFile)
	var tree any
	if err != nil || json.Unmarshal([]byte(content), &tree) != nil {
		return err // readJSON reports a damaged file
	}
	found := mistypedNames(tree, reflect.TypeFor[project]())
	if len(found) == 0 {
		return nil
	}
	before, _, _ := strings.Cut(content, `"`+found[0].written+`"`)
	return fmt.Errorf("%s has an unknown name in line %d: %q should probably be %q",
		filepath.Join(dir.path, projectFile), 1+strings.Count(before, "\n"), found[0].written, found[0].meant)
}

type mistypedName struct{ written, meant string }

// mistypedNames compares decoded JSON with the type that it is meant for. Names are the keys of objects, and the later defaults.
func mistypedNames(node any, of reflect.Type) (found []mistypedName) {
	switch node := node.(type) {
	case map[string]any:
		if of.Kind() != reflect.Struct {
			return nil
		}
		var known []string
		for _, field := range reflect.VisibleFields(of) {
			if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" {
				known = append(known, name)
				found = append(found, mistypedNames(node[name], field.Type)...)
			}
		}
		found = append(found, resembling(slices.Sorted(maps.Keys(node)), known)...)
	case []any:
		if of == reflect.TypeFor[[]laterDefault]() {
			return resembling(wordsOf(node), wordsOf(laterDefaults))
		}
		if of.Kind() != reflect.Slice {
			return nil
		}
		for _, element := range node {
			found = append(found, mistypedNames(element, of.Elem())...)
		}
	}
	return found
}

// resembling returns the written names that are unknown, and close to a known one that is not written. Case is ignored, as by the decoder.
func resembling(written, known []string) (found []mistypedName) {
	without := func(names, others []string) []string {
		return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			return slices.ContainsFunc(others, func(other string) bool { return strings.EqualFold(name, other) })
		})
	}
	for _, name := range without(written, known) {
		missing := without(known, written)
		if meant := cmp.Or(typo.Closest(name, missing), abbreviated(name, missing)); meant != "" {
			found = append(found, mistypedName{name, meant})
		}
	}
	return found
}

// abbreviated returns the first of the names that begins with a word of at least four letters, or "".
func abbreviated(word string, names []string) string {
	for _, name := range names {
		if len(word) >= 4 && strings.HasPrefix(strings.ToLower(name), strings.ToLower(word)) {
			return name
		}
	}
	return ""
}

func wordsOf[T any](list []T) (words []string) {
	for _, element := range list {
		words = append(words, fmt.Sprint(element))
	}
	return words
}

// warnOfFixedSettings names the edits since the last kvorum init that an installed deployment cannot follow. They are fine before the
// first installation, or if they undo such an edit. Only the hosts can tell: see checkFixedSettings.
func (p *project) warnOfFixedSettings(out io.Writer) {
	if len(p.history) == 0 {
		return
	}
	former, present := p.history.values(), p.values()
	for _, key := range []string{"port", "tls", "sync"} {
		if former[key] != present[key] {
			fmt.Fprintf(out, "Warning: %q in %s has changed from %s to %s. If the hosts are installed, it must have the value that they have.\n",
				key, projectFile, cmp.Or(former[key], "false"), cmp.Or(present[key], "false"))
		}
	}
}
