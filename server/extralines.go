package server

import (
	"errors"
	"path"
	"slices"
	"strings"

	"kvorum/acl"
	"kvorum/base/logx"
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
	modules   []string // paths of the bundled modules that loadmodule lines name
	settings  []string // names of the directives of modules
}

// errModules is the error that stops a start with a loadmodule line, unless the module is a bundled one: the official images load those
// for everybody, so such a line does not say that the module is used.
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
		switch file := line.Args[1]; {
		case bundledModule(file) != nil:
			x.modules = append(x.modules, file)
		case file != "":
			return errModules
		}
	default:
		x.settings = append(x.settings, name)
	}
	return nil
}

// bundledModule returns the module in a file, nil if it is none of the official images.
func bundledModule(file string) *command.BundledModule {
	for i, m := range command.BundledModules {
		if slices.Contains(m.Files, path.Base(file)) {
			return &command.BundledModules[i]
		}
	}
	return nil
}

// check looks at all lines together, and logs those about modules. Its error stops the start.
func (x *extraLines) check(log *logx.Logger) error {
	var prefixes []string
	for _, file := range x.modules {
		m := bundledModule(file)
		prefixes = append(prefixes, m.Settings...)
		switch {
		case path.Base(file) == command.CompatModule:
			log.Noticef("Module %s is not loaded: kvorum reads the files of older Redis Stack versions without it", file)
		case m.Commands == nil:
			log.Noticef("Module %s is not loaded: its commands are built in", file)
		default:
			log.Warningf("Module %s is not loaded, because kvorum does not support modules: the commands %s* are missing, and their keys cannot be loaded",
				file, strings.ToUpper(strings.Join(m.Commands, "*, ")))
		}
	}
	for _, name := range x.settings {
		if !slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			return errors.New("Module Configuration detected without loadmodule directive or no ApplyConfig call: aborting")
		}
	}
	if len(x.settings) > 0 {
		log.Noticef("These directives have no effect, because their modules are not loaded: %s", strings.Join(x.settings, ", "))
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
	partly := func(name string, is bool, text string) {
		if is && !s.loggedIneffective[name] {
			s.loggedIneffective[name] = true
			s.log.Noticef("The directive %s has no effect %s", name, text)
		}
	}
	partly("cluster-slot-stats-enabled", strings.Contains(s.cfg.Enum("cluster-slot-stats-enabled"), "mem"), "for the value mem: memory is not counted by slot")
	partly("tls-auth-clients-user", s.cfg.Enum("tls-auth-clients-user") != "off" && s.cfg.Int("cluster-plain-port") != 0,
		"on cluster-plain-port: clients of that port select their user with AUTH")
	given := clientAddress(s.cfg)
	partly("cluster-announce-client-ipv4", given.IPv4 != given.Checked().IPv4, "with this value: it is no IPv4 address")
	partly("cluster-announce-client-ipv6", given.IPv6 != given.Checked().IPv6, "with this value: it is no IPv6 address")
	partly("availability-zone", s.cfg.Bool("cluster-enabled") && given.Zone != given.Checked().Zone,
		"on CLUSTER SLOTS and SHARDS with this value: use at most 255 letters, digits and -_.:/")
}
