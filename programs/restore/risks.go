package restore

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvorum/admin/plan"
	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/persist/datadir"
)

// refuse returns an error that has a risk and its remedy, each as sentences. With --force it only warns.
func (s *service) refuse(risk, remedy string) error {
	if s.force {
		fmt.Fprintln(s.out, "Warning:", risk)
		return nil
	}
	return fmt.Errorf("%s Nothing was changed. %s. --force overrides this check", risk, remedy)
}

const rewriteOptions = "Put the server's command-line options into that file, as CONFIG REWRITE does"

// checkNames refuses if the server has last run with other names of its data files, as options on its command line give it.
func (s *service) checkNames() error {
	used, other := datadir.UsedInstead(s.cfg)
	if !other {
		return nil
	}
	return s.refuse(fmt.Sprintf("The server last kept its data in %s, which %s does not name, so it may not load the backup.", used.Path(), s.config), rewriteOptions)
}

// checkFit refuses if the server would evict keys of a backup that needs at least size bytes. How well they compress is not known.
func (s *service) checkFit(size int64) error {
	findings := plan.Fit("The server", nodeinfo.Memory{Max: int64(s.cfg.Memory("maxmemory"))}, plan.Inflow{Likely: size})
	if len(findings) == 0 || s.cfg.Enum("maxmemory-policy") == "noeviction" || s.cfg.Bool("value-compression") {
		return nil
	}
	return s.refuse(findings[0].String(), "Raise maxmemory in "+s.config)
}

// checkMemory warns if the restored server is at its limit nevertheless. Evictions are an error, unless --force has accepted them.
func (s *service) checkMemory() error {
	info, _ := s.askInfo() // zero if the server does not tell
	switch m := info.Memory; {
	case m.EvictedKeys > 0:
		loss := fmt.Errorf("the server has evicted %d keys of the backup so far. To get all, raise maxmemory and repeat the restore", m.EvictedKeys)
		if !s.force {
			return loss
		}
		fmt.Fprintf(s.out, "Warning: %v.\n", loss)
	case m.Max > 0 && m.Used-m.NotCounted > m.Max:
		fmt.Fprintln(s.out, "Warning: the backup exceeds maxmemory, so the server evicts keys or rejects writes. Raise maxmemory.")
	}
	return nil
}

// settings returns the values that directives have in the running server, or in its file if it does not tell.
func (s *service) settings(names ...string) []string {
	values := make([]string, len(names))
	for i, name := range names {
		values[i], _ = s.cfg.Text(name) // the directives exist
	}
	_ = s.withServer(func(c *wire.Conn) error { // the file's values stay
		for i, name := range names {
			value, known, err := client.AskSetting(c.Do, name)
			if err != nil {
				return err
			}
			if known {
				values[i] = value
			}
		}
		return nil
	})
	return values
}

// saveOldData has a running server save a snapshot, unless its files will have all data when it has stopped (I1).
func (s *service) saveOldData() error {
	now := s.settings("appendonly", "save", "shutdown-on-sigterm")
	hasAOF, hasPoints, atStop := now[0] == "yes", now[1] != "", strings.Fields(now[2])
	savesAtStop := slices.Contains(atStop, "save") || (hasPoints && !slices.Contains(atStop, "nosave"))
	if hasAOF || savesAtStop {
		return nil
	}
	fmt.Fprintln(s.out, "Saving the server's present data.")
	err := s.saveSnapshot()
	if err == nil {
		return nil
	}
	risk := fmt.Sprintf("No copy of the server's present data can be kept (%v).", err)
	if errors.Is(err, errSaveFailed) {
		return s.refuse(risk, "Remove the cause")
	}
	fmt.Fprintln(s.out, "Warning:", risk)
	return nil
}

// checkLoaded returns an error if the server has started with other data files than its configuration file names.
func (s *service) checkLoaded(d *data) error {
	now := s.settings("dir", "dbfilename")
	if dir, name := cmp.Or(now[0], "."), now[1]; name != d.names[0] || !sameFile(dir, d.dir) {
		return s.refuse(fmt.Sprintf("It runs with dir %s and dbfilename %s, unlike %s.", dir, name, s.config), rewriteOptions)
	}
	return nil
}
