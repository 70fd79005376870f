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
	path = filepath.Join(n.workDir(), fmt.Sprintf("shared-%d.state", n.port))
	if text, err := os.ReadFile(path); err == nil {
		state, _ = shared.ParseState(string(text))
	}
	return path, state
}

// isShared reports whether a shared entry overrides a setting or a user of a server's configuration file.
func (n *node) isShared(kind shared.Kind, name string) bool {
	_, state := n.sharedState()
	e, found := state.Set.Find(shared.Key{Kind: kind, Name: name})
	return found && !e.Deleted
}

// unshared is what unshareDirectives has changed.
type unshared struct {
	names  []string               // of the deleted settings
	before map[*node]shared.State // of all servers: they pass the deletions on
}

// unshareDirectives deletes the shared settings that would override the typed directives. No server runs yet.
func (r *run) unshareDirectives(nodes []*node) error {
	r.unshared.before = map[*node]shared.State{}
	for _, n := range nodes {
		if !n.hasData() {
			continue
		}
		_, r.unshared.before[n] = n.sharedState()
		var tombstones []shared.Entry
		for _, words := range directivesOf(n.typed) {
			name, _ := shared.SettingName(words[0])
			if !n.isShared(shared.Setting, name) || slices.ContainsFunc(tombstones, func(e shared.Entry) bool { return e.Name == name }) {
				continue
			}
			tombstones = append(tombstones, shared.Entry{Key: shared.Key{Kind: shared.Setting, Name: name}, Deleted: true})
			if !slices.Contains(r.unshared.names, name) {
				r.unshared.names = append(r.unshared.names, name)
				r.say("The setting %s is not shared any more, because --%s overrides it.", name, words[0])
			}
		}
		if tombstones == nil {
			continue
		}
		path, state := n.sharedState()
		state.Set, _ = state.Set.Merge(state.Set.Stamp(tombstones, "", state.Node, time.Now().UnixMilli())) // the IDs are the same
		if err := vfs.ReplaceText(path, state.Text(), secretMode); err != nil {
			return fmt.Errorf("cannot change the shared settings of %d: %w", n.port, err)
		}
	}
	return nil
}

// reshareDirectives undoes unshareDirectives after a start that has not completed. Otherwise the next start, perhaps without the directive,
// would have neither value, but an older one from a configuration file. All servers have ended, and each gets back the versions that it had.
func (r *run) reshareDirectives() error {
	if r.unshared.names == nil {
		return nil
	}
	for n, before := range r.unshared.before {
		path, state := n.sharedState()
		if state.Set.Empty() {
			continue
		}
		for _, name := range r.unshared.names {
			restoreSetting(&state, before, name)
		}
		var err error
		if state.Set.Empty() {
			err = os.Remove(path)
		} else {
			err = vfs.ReplaceText(path, state.Text(), secretMode)
		}
		if err != nil {
			return fmt.Errorf("cannot restore the shared settings of %d: %w", n.port, err)
		}
	}
	r.say("The start has not completed, so the shared settings stay as they were.")
	return nil
}

// restoreSetting replaces the tombstone of a setting by what a server had before.
func restoreSetting(state *shared.State, before shared.State, name string) {
	key := shared.Key{Kind: shared.Setting, Name: name}
	at := slices.IndexFunc(state.Set.Entries, func(e shared.Entry) bool { return e.Key == key && e.Deleted })
	if at < 0 {
		return
	}
	e, found := before.Set.Find(key)
	if !found {
		state.Set.Entries = slices.Delete(state.Set.Entries, at, at+1)
		return
	}
	state.Set.Entries[at] = e
	if value, held := before.Held[name]; held {
		if state.Held == nil {
			state.Held = map[string]string{}
		}
		state.Held[name] = value
	}
}
