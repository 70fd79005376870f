package server

import (
	"errors"

	"kvorum/acl"
	"kvorum/command"
	"kvorum/config"
)

// extraLines collects the lines of a configuration that package config does not keep as values:
// renamed commands, users and modules.
type extraLines struct {
	table     *command.Table // all commands, with the renamings so far
	users     []config.Line
	userNames map[string]bool // names in users
	commands  *acl.Commands   // commands that rules of users can name; nil before the first user line
	sentinel  []config.Line
	settings  int // number of lines with settings of modules
}

// errModules is the error that stops a start with a loadmodule line.
//
// COMPAT: no-modules: Redis stops only if it cannot load the module; this server can load none.
var errModules = errors.New("loadmodule: modules cannot be loaded, so the commands and data of this one would be missing. Remove the line to start without them")

// take handles one such line: it is config.Loader.Extra.
func (x *extraLines) take(line config.Line) error {
	switch name := line.Args[0]; name {
	case "rename-command":
		table, err := x.table.Renamed(line.Args[1], line.Args[2])
		if err != nil {
			return err
		}
		x.table = table
	case "user":
		if err := x.checkUser(line); err != nil {
			return err
		}
		if x.userNames == nil {
			x.userNames = make(map[string]bool)
		}
		x.users, x.userNames[line.Args[1]] = append(x.users, line), true
	case "sentinel":
		x.sentinel = append(x.sentinel, line)
	case "loadmodule":
		if line.Args[1] != "" {
			return errModules
		}
	default:
		x.settings++
	}
	return nil
}

// check looks at all lines together. Its error stops the start.
func (x *extraLines) check() error {
	if x.settings > 0 {
		return errors.New("Module Configuration detected without loadmodule directive or no ApplyConfig call: aborting")
	}
	return nil
}

// logIneffective logs each directive that is set and has no effect, once. cfgMu must be held,
// unless nobody else knows the server yet.
func (s *Server) logIneffective() {
	for d := range s.cfg.Ineffective {
		if !s.loggedIneffective[d.Name] {
			s.loggedIneffective[d.Name] = true
			s.log.Noticef("The directive %s has no effect: %s", d.Name, d.NoEffect)
		}
	}
}
