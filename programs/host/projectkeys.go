package host

import (
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"kvorum/base/typo"
)

// checkProjectKeys refuses a projectFile with an unknown key that resembles a missing one: "synch" would turn synchronous replication
// off. Other unknown keys may be comments, or come from a later version.
func checkProjectKeys(dir directory) error {
	content, err := dir.read(projectFile)
	var present map[string]json.RawMessage
	if err != nil || json.Unmarshal([]byte(content), &present) != nil {
		return err // readJSON reports a damaged file
	}

	unknown := slices.Sorted(maps.Keys(present))
	var missing []string
	for _, field := range reflect.VisibleFields(reflect.TypeFor[project]()) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if at := slices.IndexFunc(unknown, func(key string) bool { return strings.EqualFold(key, name) }); at >= 0 {
			unknown = slices.Delete(unknown, at, at+1)
		} else if name != "" {
			missing = append(missing, name)
		}
	}

	for _, key := range unknown {
		if meant := typo.Closest(key, missing); meant != "" {
			before, _, _ := strings.Cut(content, `"`+key+`"`)
			line := 1 + strings.Count(before, "\n")
			return fmt.Errorf("%s has an unknown key in line %d: %q should probably be %q", filepath.Join(dir.path, projectFile), line, key, meant)
		}
	}
	return nil
}
