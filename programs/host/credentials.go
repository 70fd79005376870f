package host

// What a new password or CA in the files means for the processes that log in with it.

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kvorum/client"
	"kvorum/client/topology"
	rules "kvorum/rules/shared"
)

// toolFiles are read by the dashboard and the backup, and only when they start.
var toolFiles = []string{connectionFile, caFile, dashboardFile}

// restartTools restarts those of the two that run.
func (m machine) restartTools() (err error) {
	for _, unit := range []string{"kvorum-dashboard.service", backupUnit} {
		if m.systemctl("is-active", unit) == nil { // try-restart fails for a masked unit
			err = errors.Join(err, m.systemctl("try-restart", unit))
		}
	}
	return err
}

// refreshTools gives them the files that an installation has changed.
func (m machine) refreshTools(changed []string) error {
	if !slices.ContainsFunc(changed, func(name string) bool { return slices.Contains(toolFiles, name) }) {
		return nil
	}
	return m.restartTools()
}

// checkMasterAuth returns an error if a restart would give this host's servers a password that all other hosts reject.
func (s *session) checkMasterAuth() error {
	own := s.own()[0]
	conf, _ := directory{path: s.etc("")}.read(own.file()) // checkConfig has read it
	running, _ := s.at(own.address())("CONFIG", "GET", rules.MasterAuth)
	dialer := s.dialer
	dialer.User, dialer.Password = valueOf(conf, rules.MasterUser), valueOf(conf, rules.MasterAuth)
	if s.force || len(running.Elems) != 2 || string(running.Elems[1].Str) == dialer.Password || linesOf(conf, "include") != "" {
		return nil
	}
	shared, _ := s.sharedEntries() // any server has them
	if entry, found := shared.Find(rules.Key{Kind: rules.Setting, Name: rules.MasterAuth}); found && !entry.Deleted {
		return nil
	}

	others := slices.DeleteFunc(s.all(dataServer), func(other service) bool { return other.host == s.Host })
	rejections := topology.AskAll(others, func(other service) bool {
		conn, err := dialer.Dial(context.Background(), other.address())
		if err == nil {
			conn.Close()
		}
		return client.IsReply(err, "WRONGPASS")
	})
	if slices.Contains(rejections, false) {
		return nil
	}
	return fmt.Errorf("the other hosts reject the masterauth in %s, so this host could not replicate. Nothing was stopped.\n"+
		"First add that password to the running user %s: see \"Change settings\" in docs/ops/production.md", s.etc(own.file()), dialer.User)
}
