package host

// Each kvorum init that finds or makes a change in the project adds a revision to its history. Hosts get the whole history, so an
// installation can compare three ways, as a merge in version control does:
//
//	1 ── 2 ── 3    installed
//	      └── 3'   the files of another copy of the directory
//
// A setting that only the installed branch has changed would go back to its value in 2, the common ancestor. Certificates and edits of a
// host's own files are in no revision.

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"kvorum/base/vfs"
)

const (
	historyFile    = ".revisions.json" // beside projectFile, which people and scripts edit
	invocationFile = "init.json"       // in a host's directory. It is not installed
)

// settingValues is a project as a flat list. A name is a path in its JSON, such as "maxmemory", "hosts a" or "hosts a zone". An element of
// a list has the value listedValue, and zero values are left out.
type settingValues map[string]string

const (
	listedValue    = "listed"
	passwordPrefix = "passwords "
)

// values returns the settings of the project, with fingerprints in the place of passwords.
func (p *project) values() settingValues {
	var tree map[string]any
	_ = json.Unmarshal([]byte(jsonFile("", p).Text), &tree) // it has just been encoded

	// Certificates never cause a refusal.
	delete(tree, "certNames")
	delete(tree, "syncDefaultOf") // it is no setting

	values := settingValues{}
	values.add("", tree)
	for name, value := range values {
		if strings.HasPrefix(name, passwordPrefix) {
			values[name] = fingerprint(p.ID + value)
		}
	}
	return values
}

func (v settingValues) add(path string, node any) {
	switch node := node.(type) {
	case map[string]any:
		for key, child := range node {
			v.add(strings.TrimSpace(path+" "+key), child)
		}
	case []any:
		for _, element := range node {
			if fields, isObject := element.(map[string]any); isObject && fields["name"] != nil {
				element = fields["name"]
				delete(fields, "name")
				v.add(fmt.Sprint(path, " ", element), fields)
			}
			v[fmt.Sprint(path, " ", element)] = listedValue
		}
	default:
		if !slices.Contains([]any{nil, "", false, 0.0}, node) {
			v[path] = fmt.Sprint(node)
		}
	}
}

func fingerprint(text string) string { return fmt.Sprintf("%.4x", sha256.Sum256([]byte(text))) }

// revision is a state of a project. It has no time and no random part: the same command on two copies makes the same revision.
type revision struct {
	Digest  string        `json:"digest"`  // of all values, however they came about
	Changes settingValues `json:"changes"` // since the revision before; "" for a setting that is gone
}

// history is a revision after its ancestors. Revisions are numbered from 1.
type history []revision

// values returns the last value of each setting that the revisions change.
func (h history) values() settingValues {
	values := settingValues{}
	for _, r := range h {
		maps.Copy(values, r.Changes)
	}
	return values
}

// with returns a history that ends with the given values.
func (h history) with(values settingValues) history {
	former, changes := h.values(), settingValues{}
	for _, names := range []settingValues{former, values} {
		for name := range names {
			if former[name] != values[name] {
				changes[name] = values[name]
			}
		}
	}
	if len(changes) == 0 {
		return h
	}
	return append(slices.Clip(h), revision{fingerprint(jsonFile("", values).Text), changes})
}

// invocation describes the last kvorum init of a directory.
type invocation struct {
	Options []string `json:"options"`        // without their values
	Made    int      `json:"made,omitempty"` // the number of the revision that it has added, if any
}

func optionNames(args []string) (names []string) {
	for _, arg := range args {
		if name, _, _ := strings.Cut(arg, "="); strings.HasPrefix(name, "--") {
			names = append(names, name)
		}
	}
	return names
}

// namingOptions has the options that state a field of the project, unless there is one of the field's own name, as --maxmemory is. A field
// of a list's elements without a row goes with its list.
var namingOptions = map[string][]string{
	"hosts":       {"--hosts", "--standby-hosts", "--witness"},
	"hosts zone":  {"--zones", "--standby-zones"},
	"backup host": {"--backup", "--backup-host"},
	"removed":     {"--hosts", "--witness"},
	"shards":      {"--hosts", "--shards"},
	"syncAdded":   {"--sync"},
	"tls":         {"--no-tls"},
	"defaults":    {"--adopt-defaults", "--adopt", "--decline"},
	"declined":    {"--adopt", "--decline"},

	"name": nil, "id": nil, "kind": nil, "passwords": nil, "syncDefaultOf": nil,
}

// names reports whether the command has stated a setting.
func (c invocation) names(setting string) bool {
	path := strings.Split(setting, " ")
	options, hasRow := namingOptions[path[0]]
	if len(path) == 3 && namingOptions[path[0]+" "+path[2]] != nil {
		options = namingOptions[path[0]+" "+path[2]]
	}
	if path[0] == "backup" {
		options, hasRow = namingOptions[setting]
	}
	return slices.ContainsFunc(c.Options, func(given string) bool {
		if hasRow {
			return slices.Contains(options, given)
		}
		return strings.EqualFold(strings.ReplaceAll(given, "-", ""), path[0])
	})
}

// openHistory reads the revisions of an existing project, before any option is applied. A directory from an older release begins with
// what it has, so all its copies get the same first revision.
func (p *project) openHistory(dir directory) error {
	if err := vfs.Gone(dir.readJSON(historyFile, &p.history)); err != nil {
		return err
	}
	if len(p.history) == 0 {
		p.history = p.history.with(p.values())
	}
	return nil
}

// writeRevision adds a revision if the project has changed, and records the command for each host.
func (p *project) writeRevision(o *initOptions) error {
	command := invocation{Options: o.given}
	if revised := p.history.with(p.values()); len(revised) > len(p.history) {
		p.history, command.Made = revised, len(revised)
	}
	if _, err := (directory{path: o.dir}).write(jsonFile(historyFile, p.history)); err != nil {
		return err
	}
	for _, m := range slices.Concat(p.Hosts, p.Removed) {
		own := directory{path: filepath.Join(o.dir, m.Name)}
		if !exists(own.path) { // a new host has nothing to revert
			continue
		}
		if _, err := own.write(jsonFile(invocationFile, command)); err != nil {
			return err
		}
	}
	return nil
}

// reverted returns the settings that next would take back to their values in the common ancestor, although nobody has asked for that.
func reverted(installed, next history, command invocation) (names []string) {
	common := 0
	for common < min(len(installed), len(next)) && installed[common].Digest == next[common].Digest {
		common++
	}
	if common == 0 {
		return nil
	}
	if command.Made == common { // the installed revision builds on the result of that very command, and so overrules it
		command = invocation{}
	}

	have, get, chosen := installed.values(), next.values(), next[common:].values()
	for _, name := range slices.Sorted(maps.Keys(have)) {
		_, isChosen := chosen[name]
		parent := name[:max(0, strings.LastIndexByte(name, ' '))]
		goesWithParent := have[parent] != get[parent] // as the zone of a host that only one side has
		if have[name] != get[name] && !isChosen && !goesWithParent && !command.names(name) {
			names = append(names, name)
		}
	}
	return names
}

// checkRevision returns an error if the files that readSource has read are from an outdated copy of the directory. It changes nothing.
func (s *session) checkRevision(source directory) error {
	if s.revert {
		return nil
	}
	var installed manifest
	var command invocation
	etc := directory{path: s.etc("")}
	if err := vfs.Gone(etc.readJSON(hostFile, &installed)); err != nil {
		return err
	}
	if err := vfs.Gone(source.readJSON(invocationFile, &command)); err != nil {
		return err
	}

	var difference text
	have, get := installed.Revisions.values(), s.Revisions.values()
	for _, name := range reverted(installed.Revisions, s.Revisions, command) {
		switch {
		case strings.HasPrefix(name, passwordPrefix):
			difference.line("  the password of %s would be the former one", strings.TrimPrefix(name, passwordPrefix))
		case have[name] == listedValue:
			difference.line("  %s would no longer be listed", strings.Replace(name, " ", ": ", 1))
		case get[name] == listedValue:
			difference.line("  %s would be listed again", strings.Replace(name, " ", ": ", 1))
		default:
			difference.line("  %s would go from %s back to %s", name, cmp.Or(have[name], "unset"), cmp.Or(get[name], "unset"))
		}
	}
	if difference.Len() == 0 {
		return nil
	}
	return fmt.Errorf("these files are from an outdated copy of the directory %s. They lack changes that the host has in its revision %d:\n%s"+
		"Nothing was installed. Use the current directory, or repeat those changes in this one. To undo them, add --revert",
		s.Name, len(installed.Revisions), &difference)
}
