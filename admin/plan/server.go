package plan

import (
	"slices"
	"strings"

	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
)

// Server is what the checks know about a master or a replica. watch.Examine asks the server; the caller adds its place in the deployment.
type Server struct {
	Address string
	// Status is the newest one known: unless the server has Answered, an older one, or zero.
	nodeinfo.Status
	Answered  bool
	Settings  Settings
	Users     map[string][]string // the rules of each ACL user; nil if they cannot be read
	Functions []string            // names of the libraries, sorted
	DiskFails bool                // it rejects writes with MISCONF, or would as a master

	Silent     bool      // it is known to be unreachable. One that refuses the login is not
	Failed     bool      // Sentinels or the cluster count it as failed
	Slots      int       // how many it serves
	Followers  []*Server // its direct replicas
	Waited     bool      // it has refused the empty dataset of its master, and has had no link since
	TooOld     bool      // its master has sent writes that its version cannot apply. Its offset does not show that
	RejectedBy []*Server // those that reject its replication credentials
}

// Settings are the directives that the checks read. One that the server lacks, or does not tell, is zero.
type Settings struct {
	Durability         Durability
	MinReplicasToWrite int // 0 if min-replicas-max-lag turns it off
	MinSyncReplicas    int
	ClusterDatabases   int
	TLSReplication     string // yes or no
}

// Durability is what a server has after a restart. Higher values keep more.
type Durability uint8

// The levels of durability.
const (
	UnknownDurability Durability = iota
	NoPersistence
	Snapshots
	AppendOnly // with appendfsync no
	FsyncEverySecond
	FsyncAlways
)

// Seen returns a server of which only INFO is known. status is zero if it has not answered.
func Seen(address string, status nodeinfo.Status) *Server {
	return &Server{Address: address, Status: status, Answered: status.HasRole()}
}

// Recheck returns an error if another process answers at the server's address now, or if it was a replica and may have data of its own.
func (s *Server) Recheck(now nodeinfo.Status) error {
	if now.RunID != s.RunID || (s.IsReplica() && now.IsMaster()) {
		return text.Say("error.replaced", s.Address)
	}
	return nil
}

func (s *Server) alive() bool { return !s.Silent && !s.Failed }

// hasMember reports whether a replica is in the min-sync-replicas group of a master.
func (s *Server) hasMember(replica *Server) bool {
	isReplica := func(member nodeinfo.Peer) bool { return member.ID == replica.Group.MemberID }
	return s.Group.On && replica.Group.On && slices.ContainsFunc(s.Group.Members, isReplica)
}

// linked returns the direct replicas whose link is up, without standbys.
func (s *Server) linked() []*Server {
	return where(s.Followers, func(r *Server) bool { return counts(r) && r.Link.Up })
}

func where(list []*Server, fits func(*Server) bool) []*Server {
	return slices.DeleteFunc(slices.Clone(list), func(s *Server) bool { return !fits(s) })
}

func without(list []*Server, one *Server) []*Server {
	return where(list, func(s *Server) bool { return s != one })
}

// counts reports whether a replica can acknowledge writes and replace its master.
func counts(s *Server) bool { return !s.Silent && !s.Site.IsStandby() }

func reachable(s *Server) bool   { return !s.Silent }
func synchronous(s *Server) bool { return s.Group.On }

func addresses(list []*Server) string {
	var all []string
	for _, s := range list {
		all = append(all, s.Address)
	}
	return strings.Join(all, ", ")
}
