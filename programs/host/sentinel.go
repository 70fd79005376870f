package host

// All servers are configured as replicas of the first host, also its own. So an empty server takes no writes and has nothing to give to
// replicas, whichever host it is on and whatever it can reach. Only formReplication, or the Sentinels, make a master.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvorum/admin"
	"kvorum/admin/plan"
	"kvorum/base/quote"
	"kvorum/base/vfs"
	"kvorum/client/topology"
)

// stateFile is in a Sentinel's data directory.
const stateFile = "sentinel.state"

// hasMaster reports whether a server that answers is a master, or has had one.
func (s *session) hasMaster() bool {
	return slices.ContainsFunc(s.survey(s.all(dataServer)), answer.isFounded)
}

func (a answer) isFounded() bool {
	hasReplicated := a.Link.Up || a.Link.DownSec >= 0 || a.Group.Name != ""
	return a.err == nil && (a.IsMaster() || hasReplicated || !isEmpty(a.Status))
}

// formReplication promotes the first host's server if the deployment is new.
func (s *session) formReplication() error {
	servers := s.survey(s.all(dataServer))
	if slices.ContainsFunc(servers, answer.isFounded) {
		return nil
	}
	for _, a := range servers {
		if a.err != nil {
			return a.err
		}
	}
	s.say("All hosts are installed. %s becomes the first master.", servers[0].address())
	for _, command := range []string{"REPLICAOF NO ONE", "CONFIG REWRITE"} {
		if err := s.insist(servers[0].address(), strings.Fields(command)...); err != nil {
			return err
		}
	}
	// The Sentinels have tried to replace the missing master, which would delay their first real failover.
	for _, watcher := range s.all(sentinel) {
		if err := s.insist(watcher.address(), "SENTINEL", "RESET", s.Name); err != nil {
			return err
		}
	}
	return nil
}

// agreedMaster returns the working master on which the other hosts' Sentinels agree, and those of them that answer.
func (s *session) agreedMaster() (master answer, voters []answer, err error) {
	var named []string
	for _, a := range s.survey(s.all(sentinel)) {
		if a.err != nil || a.host == s.Host {
			continue
		}
		if host, _, err := topology.AskMaster(s.at(a.address()), s.Name); err == nil {
			voters, named = append(voters, a), append(named, host)
		}
	}
	if len(slices.Compact(named)) != 1 {
		return master, voters, errors.New("the Sentinels of the other hosts do not answer, or name different masters")
	}
	master = s.survey([]service{{host: named[0], port: s.Port}})[0]
	if !master.IsMaster() {
		return master, voters, fmt.Errorf("the Sentinels have not replaced the master %s yet", master.address())
	}
	return master, voters, nil
}

// aimAtMaster gives a new configuration its place in an existing deployment.
func (s *session) aimAtMaster(etc directory, purged bool) error {
	switch {
	case s.Kind != monitored, purged && s.self().Witness:
		return nil
	case purged:
		return s.resumeRole(etc)
	case s.hasRun(s.own()[0]):
		return nil
	}
	host, known := s.Hosts[0].Name, ""
	if s.hasMaster() {
		// Sentinels learn of replicas only from a master. If that is lost, a new Sentinel would overlook the one with the data.
		for _, other := range s.survey(s.all(dataServer)[1:]) { // the first one is in the line monitor
			if other.isFounded() {
				known += fmt.Sprintf("sentinel known-replica %s %s %d\n", s.Name, other.host, other.port)
			}
		}
		// Without a result the host starts anyway: the failover may need its Sentinel's vote.
		_ = s.await(stepTimeout, func() error {
			master, _, err := s.agreedMaster()
			if err == nil {
				host = master.host
				s.say("%s exists, so this host joins it. The master is %s.", s.Name, master.address())
			}
			return err
		})
	}
	if !s.active(s.ownSentinel()) { // that of a former witness host runs already
		if err := etc.set(s.ownSentinel().file(), "sentinel known-replica", known); err != nil {
			return err
		}
	}
	if s.self().Witness {
		return nil
	}
	return s.replicate(etc, host)
}

// resumeRole gives a server the role that it had before its configuration was purged. The host then returns as after a reboot.
func (s *session) resumeRole(etc directory) error {
	state, err := directory{path: s.data(s.ownSentinel().instance)}.read(stateFile)
	words, _ := quote.Words(strings.TrimSpace(linesOf(state, "sentinel monitor"))) // NAME HOST PORT QUORUM follow
	switch {
	case len(words) < 4:
		return vfs.Gone(err)
	case words[3] == s.Host:
		return etc.set(s.own()[0].file(), "replicaof", "")
	}
	return s.replicate(etc, words[3])
}

func (s *session) replicate(etc directory, host string) error {
	return etc.set(s.own()[0].file(), "replicaof", fmt.Sprintf("replicaof %s %d\n", host, s.Port))
}

// knownToSentinel returns the servers and Sentinels that a Sentinel has discovered.
func (s *session) knownToSentinel(address string) (list []service) {
	for _, what := range []string{"MASTERS", "REPLICAS " + s.Name, "SENTINELS " + s.Name} {
		reply, _ := s.at(address)(strings.Fields("SENTINEL " + what)...) // empty if it is down
		for _, instance := range topology.ParseInstances(reply) {
			found := service{program: dataServer, host: instance.Host}
			found.port, _ = strconv.Atoi(instance.Port) // port 0 does not answer
			if slices.Contains(instance.Flags, "sentinel") {
				found.program = sentinel
			}
			list = append(list, found)
		}
	}
	return list
}

// vacateReplication returns nil if the other hosts have the master, and all that it needs. It asks for a failover if only that is missing.
func (s *session) vacateReplication() error {
	master, voters, err := s.agreedMaster()
	if err != nil {
		return err
	}
	if majority := len(s.Hosts)/2 + 1; len(voters) < majority {
		return fmt.Errorf("only %d of %d Sentinels would remain, and a failover needs %d", len(voters), len(s.Hosts), majority)
	}
	var replicas []topology.Process
	copies, needed := 0, s.copiesToKeep(master)
	for _, a := range s.survey(s.all(dataServer)) {
		follows := a.Link.Up && a.Position.SameStream(master.Position)
		if follows {
			replicas = append(replicas, topology.Process{Name: a.address(), Do: s.at(a.address())})
		}
		sound := !a.Group.Broken() && !a.Persistence.WriteFailed
		if a.host != s.Host && sound && (follows || a.RunID == master.RunID) {
			copies++
		}
	}
	if copies < needed && master.Group.Witness.Port != 0 && !master.Group.Witness.Online() {
		return fmt.Errorf("the witness %s is missing, so writes need both data servers", master.Group.Witness.Address())
	}
	if copies < needed {
		return fmt.Errorf("only %d of the other data servers are in sync, and %d are needed", copies, needed)
	}
	if master.host != s.Host {
		return nil
	}
	if err := s.checkCapacity(master); err != nil {
		return err
	}
	f := admin.Failover{Way: plan.AskSentinel, Sentinel: s.at(voters[0].address()), MasterName: s.Name, Coordinated: true}
	f.Master = topology.Process{Name: master.address(), Do: s.at(master.address())}
	if !s.reviewed {
		risks, err := f.Check(replicas)
		if err != nil {
			return err
		}
		for _, risk := range risks {
			s.say("Warning: %s", risk)
		}
		s.reviewed = true
	}
	err = f.Order()
	if err == nil {
		s.say("Failing over the master %s.", master.address())
	}
	return cmp.Or(err, errors.New("the master is still on this host"))
}
