package shared

// An entry is put in force when it changes and when the server starts; a library also when the server becomes a master. In between,
// ACL SETUSER, CONFIG SET and FUNCTION work on the one node as they do in Redis, and what they change is reported as drift.

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"kvorum/acl"
	"kvorum/command"
	"kvorum/command/aclcmd"
	"kvorum/config"
	rules "kvorum/rules/shared"
	"kvorum/script/library"
)

// formerUsersMax is how many earlier values of masteruser its entry keeps.
const formerUsersMax = 16

// applier puts entries in force. Node.mu guards it.
type applier struct {
	o        *Options
	starting bool // the entries come from the file
	serving  bool // the event loops run
	loaded   bool // the data may change

	rejected map[rules.Key]string   // why the server has not accepted an entry
	settings map[string]string      // the text of CONFIG GET after a shared setting was applied
	asked    map[string]question    // by setting, the value of the last SHARED PREPARE
	held     map[string]string      // the values that settings keep instead of their entries' (evict.go)
	unsized  map[string]rules.Entry // the entries that are held since before the data were loaded
	settled  map[string]bool        // libraries that were as their entries say at some time since this server is a master
}

func (a *applier) forget() {
	a.rejected, a.settings, a.settled = map[rules.Key]string{}, map[string]string{}, map[string]bool{}
	a.asked, a.held = map[string]question{}, map[string]string{}
	a.unsized = map[string]rules.Entry{}
	a.o.Engine.Users.UnshareAll()
}

// complete checks an entry that is about to replace one of set, and gives it its final name and value.
func (a *applier) complete(set rules.Set, e *rules.Entry, words []string) (err error) {
	switch {
	case e.Kind == rules.Setting:
		return a.completeSetting(set, e)
	case e.Kind == rules.Library && !library.ValidName(e.Name):
		return errors.New("Library names can only contain letters, numbers, or underscores(_) and must be at least one character long")
	case e.Kind == rules.Library:
		return nil
	case e.Kind != rules.User:
		return errors.New("The kind of a shared entry is user, config or library")
	case !e.Deleted:
		e.Value, err = a.o.Engine.Users.Preview(e.Name, words, a.o.Engine.Settings().CompatibleWith != 0)
		if errors.Is(err, acl.ErrDatabases) {
			return errors.New("A rule by database is not allowed with compatible-with")
		}
		return err
	case e.Name == acl.DefaultName:
		return errors.New("The 'default' user cannot be removed")
	case !acl.ValidName(e.Name):
		return errors.New("Usernames can't contain spaces or null characters")
	}
	return nil
}

func (a *applier) completeSetting(set rules.Set, e *rules.Entry) error {
	name, ok := rules.SettingName(e.Name)
	d, known := config.Lookup(e.Name)
	switch {
	case !known: // not quoted: the word may be a part of a password whose quotes are missing
		return errors.New("Unknown setting: expected pairs of a directive and its value")
	case d.Name == "requirepass":
		return errors.New("The setting 'requirepass' cannot be shared: set the password of the user 'default' instead")
	case !ok:
		return fmt.Errorf("The setting '%s' cannot be shared: use CONFIG SET and the configuration file of each node", d.Name)
	}
	e.Name = name
	old, exists := set.Find(e.Key)
	current := a.text(name)
	if name == rules.MasterUser {
		former := slices.Concat(old.Former, []string{current})
		if exists && !old.Deleted {
			former = append(former, old.Value)
		}
		for _, user := range former {
			e.Former = append(slices.DeleteFunc(e.Former, func(u string) bool { return u == user }), user)
		}
		e.Former = e.Former[max(len(e.Former)-formerUsersMax, 0):]
	}
	if e.Deleted {
		if !exists || old.Deleted {
			return fmt.Errorf("The setting '%s' is not shared", name)
		}
		return nil
	}
	trial := config.New(config.Options{})
	for _, value := range []string{current, e.Value} {
		if err := trial.Set([][2]string{{name, value}}, config.SetContext{}); err != nil {
			return errors.New(strings.TrimPrefix(err.Error(), "ERR "))
		}
	}
	if name == compression && !trial.Bool(name) && a.fitsOnlyCompressed(set) {
		return errors.New("The data fit into maxmemory only with value-compression, so the next start would evict keys or refuse writes: raise the limit first, as a shared setting if it is one")
	}
	a.asked[name] = question{e.Value, time.Now()}
	if name == "client-output-buffer-limit" { // a value may name only some classes, and the entry must not depend on earlier ones
		e.Value, _ = trial.Text(name)
	}
	return nil
}

// text returns the value of a directive as CONFIG GET shows it.
func (a *applier) text(name string) string {
	a.o.ConfigMu.RLock()
	defer a.o.ConfigMu.RUnlock()
	text, _ := a.o.Config.Text(name) // the callers have names of directives
	return text
}

// apply puts users and settings in force, and notes libraries for loadLibraries. Users come first, so that the node accepts new
// replication credentials before it uses them.
func (a *applier) apply(entries []rules.Entry) {
	var settings []rules.Entry
	endsSessions := false
	for _, e := range entries {
		delete(a.rejected, e.Key)
		switch e.Kind {
		case rules.User:
			lost, err := a.applyUser(e)
			endsSessions = endsSessions || lost
			a.note(e.Key, err)
		case rules.Setting:
			settings = append(settings, e)
		case rules.Library:
			delete(a.settled, e.Name)
		default:
			if !e.Deleted {
				a.note(e.Key, errors.New("this release does not know the kind of the entry"))
			}
		}
	}
	a.applySettings(settings)
	if endsSessions && a.serving {
		aclcmd.EndSessions(a.o.Host.Clients, nil)
	}
}

// release makes what entries have set an ordinary user, setting or library.
func (a *applier) release(keys []rules.Key) {
	for _, key := range keys {
		delete(a.rejected, key)
		if key.Kind == rules.Setting {
			delete(a.held, key.Name)
			delete(a.unsized, key.Name)
		}
		if key.Kind == rules.User {
			a.o.Engine.Users.Unshare(key.Name)
		}
	}
}

func (a *applier) applyUser(e rules.Entry) (lost bool, err error) {
	if e.Deleted {
		return a.o.Engine.Users.ShareDeletion(e.Name)
	}
	if a.starting && e.Name == acl.DefaultName && a.text("requirepass") != "" &&
		!slices.Equal(rules.AccountOf(e).Hashes, []string{rules.Hash(a.text("requirepass"))}) {
		a.o.Log.Warningf("The shared user default overrides requirepass. kvorum shared changes its passwords.")
	}
	return a.o.Engine.Users.Share(e.Name, e.Value)
}

// applySettings sets each directive by itself, so that one that is rejected does not hold back the others, but under one lock, so
// that masteruser and masterauth change together. A deleted setting keeps its value.
func (a *applier) applySettings(entries []rules.Entry) {
	a.o.ConfigMu.Lock()
	defer a.o.ConfigMu.Unlock()
	for _, e := range entries {
		delete(a.settings, e.Name)
		kept, isHeld := a.held[e.Name]
		var err error
		switch name, _ := rules.SettingName(e.Name); {
		case e.Deleted:
			// The setting keeps its value.
		case name != e.Name:
			err = errors.New("this release cannot share the setting")
		case isHeld:
			err = cmp.Or(a.set(name, kept), errWouldEvict)
		default:
			err = a.set(name, e.Value)
		}
		a.note(e.Key, err)
	}
}

// set changes a directive. The configuration is locked.
func (a *applier) set(name, value string) error {
	cfg := a.o.Config
	before, _ := cfg.Text(name)
	configured := cfg.IsSet(name) && a.starting
	if err := cfg.Set([][2]string{{name, value}}, config.SetContext{Shared: true}); err != nil {
		return err
	}
	a.settings[name], _ = cfg.Text(name)
	if configured && a.settings[name] != before {
		a.o.Log.Warningf("The shared setting %s overrides this server's configuration. kvorum shared changes or deletes it.", name)
	}
	return nil
}

// note records whether the server has accepted an entry.
func (a *applier) note(key rules.Key, err error) {
	if err == nil {
		delete(a.rejected, key)
		return
	}
	if a.rejected[key] != err.Error() {
		a.o.Log.Warningf("Can't apply the shared %s %q: %s", key.Kind, key.Name, err)
	}
	a.rejected[key] = err.Error()
}

// isMaster reports whether the server decides about its libraries now. Replicas get theirs by replication.
func (a *applier) isMaster() bool {
	return a.loaded && !a.o.Engine.IsReplica() && !a.o.Engine.Loading()
}

// loadLibraries has a master load and delete the libraries that are not settled. retry includes those that it has rejected.
func (a *applier) loadLibraries(set rules.Set, retry bool) {
	if !a.isMaster() {
		clear(a.settled)
		return
	}
	if cluster := a.o.Host.Cluster; cluster != nil {
		// A node that has just started may have lost its data or its slots, and writes nothing before it knows.
		if v := cluster.View(); !v.OK || v.HasSlots() && !v.Shares {
			return
		}
	}
	for _, e := range set.Entries {
		if e.Kind != rules.Library || a.settled[e.Name] || !retry && a.rejected[e.Key] != "" {
			continue
		}
		var err error
		switch {
		case a.hasLibrary(e):
			// The server is already as the entry says.
		case e.Deleted:
			err = a.execute("FUNCTION", "DELETE", e.Name)
		default:
			err = a.execute("FUNCTION", "LOAD", "REPLACE", e.Value)
		}
		a.settled[e.Name] = err == nil && a.hasLibrary(e)
		a.note(e.Key, err)
	}
}

// hasLibrary reports whether the server's libraries agree with an entry or a tombstone.
func (a *applier) hasLibrary(e rules.Entry) bool {
	for _, lib := range a.o.Host.Libraries.List() {
		if lib.Name == e.Name {
			return !e.Deleted && string(lib.Code) == e.Value
		}
	}
	return e.Deleted
}

// execute runs a write as a client's: whatever pauses or refuses the writes of clients holds for it, too. A postponed write does not
// run, and is no error.
func (a *applier) execute(words ...string) error {
	worker, session := a.o.Engine.NewWorker(), a.o.Engine.NewSession(nil)
	defer worker.Close()
	defer worker.EndSession(session)
	session.User = nil
	session.Flags |= command.Authenticated
	args := make([][]byte, len(words))
	for i, word := range words {
		args[i] = []byte(word)
	}
	if text, failed := bytes.CutPrefix(worker.Do(session, args...), []byte("-")); failed {
		text, _, _ = bytes.Cut(text, []byte(", with args")) // an unknown command is quoted, with the code
		return errors.New(string(bytes.TrimSpace(text)))
	}
	return nil
}

// drift returns the entries that are not in force.
func (a *applier) drift(set rules.Set) (list []command.SharedDrift) {
	for _, e := range set.Entries {
		if reason := a.whyDrifted(e); reason != "" {
			list = append(list, command.SharedDrift{Key: e.Key, Reason: reason})
		}
	}
	return list
}

func (a *applier) whyDrifted(e rules.Entry) string {
	differs := false
	switch {
	case e.Kind == rules.Library && !a.isMaster():
		// A replica gets its libraries from its master.
	case a.rejected[e.Key] != "":
		return "rejected: " + a.rejected[e.Key]
	case e.Kind == rules.Library && !a.settled[e.Name] && !a.hasLibrary(e):
		return "waiting until the node accepts writes"
	case e.Kind == rules.Library:
		differs = !a.hasLibrary(e)
	case e.Kind == rules.User && e.Name == acl.DefaultName && rules.AccountOf(e).NoPass && !a.o.Engine.Users.Drifted(e.Name) && a.text("requirepass") != "":
		return "it needs no password, although this node has requirepass"
	case e.Kind == rules.User:
		differs = a.o.Engine.Users.Drifted(e.Name)
	case e.Kind == rules.Setting && !e.Deleted:
		differs = a.text(e.Name) != a.settings[e.Name]
	}
	switch {
	case !differs:
		return ""
	case e.Deleted:
		return "created on this node after its deletion"
	}
	return "changed on this node"
}
