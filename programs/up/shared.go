package up

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"kvorum/base/vfs"
	"kvorum/rules/shared"
)

// sharedState returns the path and the content of a server's file of shared entries. The server reports a file that cannot be read.
func (n *node) sharedState() (path string, state shared.State) {
	path = filepath.Join(filepath.Dir(n.nextFiles().rdb), fmt.Sprintf("shared-%d.state", n.port))
	if text, err := os.ReadFile(path); err == nil {
		state, _ = shared.ParseState(string(text))
	}
	return path, state
}

// isShared reports whether a shared entry overrides a directive of a server's configuration file.
func (n *node) isShared(name string) bool {
	_, state := n.sharedState()
	e, found := state.Set.Find(shared.Key{Kind: shared.Setting, Name: name})
	return found && !e.Deleted
}

// unshared are the settings that unshareDirectives has deleted on a server, with their values.
type unshared struct {
	node    *node
	entries []shared.Entry
}

// unshareDirectives deletes the shared settings that would override the user's directives. No server runs yet.
func (r *run) unshareDirectives(nodes []*node) error {
	var told []string
	for _, n := range nodes {
		var tombstones []shared.Entry
		for _, words := range directivesOf(n.args) {
			name, _ := shared.SettingName(words[0])
			tombstone := shared.Entry{Key: shared.Key{Kind: shared.Setting, Name: name}, Deleted: true}
			if !n.hasData() || !n.isShared(name) || slices.ContainsFunc(tombstones, func(e shared.Entry) bool { return e.Name == name }) {
				continue
			}
			tombstones = append(tombstones, tombstone)
			if !slices.Contains(told, name) {
				told = append(told, name)
				r.say("The setting %s is not shared any more, because --%s overrides it.", name, words[0])
			}
		}
		if tombstones == nil {
			continue
		}
		_, state := n.sharedState()
		undo := unshared{node: n}
		for _, tombstone := range tombstones {
			e, _ := state.Set.Find(tombstone.Key)
			undo.entries = append(undo.entries, e)
		}
		r.unshared = append(r.unshared, undo)
		if err := n.changeShared(tombstones); err != nil {
			return err
		}
	}
	return nil
}

// reshareDirectives undoes unshareDirectives after a start that has failed. Otherwise the next start, perhaps without the directive, would
// have neither value, but an older one from a configuration file. All servers have ended.
func (r *run) reshareDirectives() error {
	for _, u := range r.unshared {
		deleted := slices.DeleteFunc(u.entries, func(e shared.Entry) bool { return u.node.isShared(e.Name) })
		if err := u.node.changeShared(deleted); err != nil {
			return err
		}
	}
	if r.unshared != nil {
		r.say("The start has failed, so the shared settings stay as they were.")
	}
	return nil
}

// changeShared writes new versions of entries into the file of a server that does not run.
func (n *node) changeShared(entries []shared.Entry) error {
	path, state := n.sharedState()
	state.Set, _ = state.Set.Merge(state.Set.Stamp(entries, "", state.Node, time.Now().UnixMilli())) // the IDs are the same
	if err := vfs.ReplaceText(path, state.Text(), secretMode); err != nil {
		return fmt.Errorf("cannot change the shared settings of %d: %w", n.port, err)
	}
	return nil
}
