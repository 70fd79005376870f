package server

import (
	"errors"
	"fmt"

	"kvorum/acl"
	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/config"
)

// Users stand in the lines of the configuration, or in a file of their own, the ACL file. A user line
// for the user default, or an ACL file with this user, counts more than requirepass.

const errTwoHomes = "Configuring Redis with users defined in redis.conf and at the same setting an ACL file path is invalid. " +
	"This setup is very likely to lead to configuration errors and security holes, please define either an ACL file or declare users directly in your redis.conf, but not both."

// checkUser reads a user line.
func (x *extraLines) checkUser(line config.Line) error {
	name := line.Args[1]
	if x.userNames[name] {
		return fmt.Errorf("Error in user declaration '%s': %w", name, acl.ErrDuplicate)
	}
	if x.commands == nil {
		x.commands = x.table.ForRules()
	}
	if at, err := acl.CheckWords(x.commands, line.Args[2:]); err != nil {
		return fmt.Errorf("Error in user declaration '%s': %w", line.Args[at], err)
	}
	return nil
}

// applyUserSettings takes the directives about users over, except for requirepass and aclfile.
func (s *Server) applyUserSettings() error {
	s.eng.Users.SetAllChannels(s.cfg.Enum("acl-pubsub-default") == "allchannels")
	s.eng.Users.Log.SetMax(s.cfg.Int("acllog-max-len"))
	return nil
}

// AdoptUsers takes the users over that the lines of a configuration or the ACL file describe. An error
// stops the start. It must be called before Run.
func (s *Server) AdoptUsers(lines []config.Line) error {
	if err := s.applyUserSettings(); err != nil {
		return err
	}
	if s.cfg.String("aclfile") != "" {
		if len(lines) > 0 {
			return errors.New(errTwoHomes)
		}
		if _, err := s.LoadUsers(); err != nil {
			return fmt.Errorf("Aborting Redis startup because of ACL errors: %w", err)
		}
	}
	for _, line := range lines {
		if err := s.eng.Users.Declare(line.Args[1], line.Args[2:]); err != nil {
			s.log.Warningf("%s", err)
			return errors.New("Critical error while loading ACLs. Exiting.")
		}
		if u := s.eng.Users.Find(line.Args[1]); u.Rules().Flags()[0] == "off" {
			s.log.Noticef("The user '%s' is disabled (there is no 'on' modifier in the user description). Make sure this is not a configuration error.", u.Name())
		}
	}
	if s.cfg.String("requirepass") != "" && s.eng.Users.Open() {
		s.log.Warningf("requirepass has no effect: the ACL rules of the default user require no password (nopass)")
	}
	return nil
}

// LoadUsers implements command.UserHost.
func (s *Server) LoadUsers() (lost bool, err error) {
	s.cfgMu.RLock()
	file, password := s.cfg.String("aclfile"), s.cfg.String("requirepass")
	s.cfgMu.RUnlock()
	text, err := vfs.ReadLimited(file, config.FileBytesMax)
	if err != nil {
		return false, fmt.Errorf("Error loading ACLs, opening file '%s': %s", file, logx.Reason(err))
	}
	return s.eng.Users.Load(file, text, password)
}

// SaveUsers implements command.UserHost.
func (s *Server) SaveUsers() error {
	s.cfgMu.RLock()
	file := s.cfg.String("aclfile")
	s.cfgMu.RUnlock()
	s.rewriteMu.Lock()
	defer s.rewriteMu.Unlock()
	if err := s.writeAnew(file, s.eng.Users.FileText()); err != nil {
		s.log.Warningf("Writing ACL file for ACL SAVE: %s", logx.Reason(err))
		return errors.New("There was an error trying to save the ACLs. Please check the server logs for more information")
	}
	return nil
}
