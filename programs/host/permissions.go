package host

// The files of the first release lack some permissions. A master that shuts down needs them on the other hosts, whose processes may run
// for months with the users that they started with. So an installation gives them to the running processes, too.

import (
	"fmt"
	"strings"
)

// grant is what a user has got since the first release.
type grant struct {
	kind    kind
	program program
	user    string
	rules   string // at the end of its line; "" if the user is new
}

var grants = []grant{
	{clustered, dataServer, "replication", addedClusterRules},
	{clustered, dataServer, usualAppUser, addedAppRules},
	{monitored, dataServer, usualAppUser, addedAppRules + addedAppSelector},
	{monitored, sentinel, "replication", ""},
	{monitored, sentinel, usualAppUser, addedDiscoveryRules},
	{monitored, sentinel, "proxy", addedDiscoveryRules},
	{clustered, dataServer, "monitor", ""},
	{monitored, dataServer, "monitor", ""},
	{monitored, sentinel, "monitor", ""},
	{monitored, witnessServer, "monitor", ""},
}

// grantMissing applies the grants to a running service, where they are all that its users lack of the installed ones. Other changes,
// such as a new password, wait for the restart.
func (s *session) grantMissing(own service) {
	for _, g := range grants {
		if g.kind != s.Kind || g.program != own.program {
			continue
		}
		if g.user == usualAppUser {
			g.user = s.appUser()
		}
		if err := s.grant(own, g); err != nil {
			s.say("Warning: the user %s of %s may lack permissions: %v", g.user, own.unit(), err)
		}
	}
}

func (s *session) grant(own service, g grant) error {
	content, err := directory{path: s.etc("")}.read(own.file())
	if err != nil {
		return err
	}
	send := s.at(own.address())
	list, err := send("ACL", "LIST")
	if err != nil {
		return err
	}
	installed, running := linesOf(content, "user "+g.user), ""
	for _, user := range list.Elems {
		running += linesOf(string(user.Str), "user "+g.user)
	}

	missing := g.missing(running, installed)
	if missing == nil {
		return nil
	}

	if own.program == dataServer {
		entries, err := send("SHARED", "DUMP")
		if err != nil {
			return err
		}
		if strings.Contains(string(entries.Str), fmt.Sprintf("\nentry user %q ", g.user)) {
			return fmt.Errorf("a shared entry overrides the file. Run: kvorum shared set %s user %s '%s'", own.address(), g.user, strings.Join(missing, "' '"))
		}
	}
	if _, err := send(append([]string{"ACL", "SETUSER", g.user}, missing...)...); err != nil {
		return err
	}
	s.say("The user %s of %s has its new permissions.", g.user, own.unit())
	return nil
}

// missing returns the rules of the grant if they are all that the running user lacks of the installed one, and otherwise nil.
func (g grant) missing(running, installed string) []string {
	switch {
	case g.rules == "" && running == "" && installed != "":
		return splitRules(installed)[2:]
	case g.rules != "" && userRules(running+g.rules) == userRules(installed):
		return splitRules(g.rules)
	}
	return nil
}
