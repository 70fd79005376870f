package repl

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// What INFO, ROLE and WAIT need to know. None of these methods changes the machine, except
// ResetSyncs.

// ReplIDs returns the replication IDs of the data: the present one and the one before (NoID if there
// is none), with the highest byte that a replica may ask for with it (-1 if there is none).
func (m *Machine) ReplIDs() (id, id2 string, id2To int64) { return m.id, m.id2, m.id2To }

// Saved returns the ID of the history whose state at the end of the stream the data are, or "" if
// that is unknown.
func (m *Machine) Saved() string {
	if !m.kept || m.IsReplica() && !m.link.cached {
		return ""
	}
	if m.Recovering() && m.isUnusedID() && !m.recovery.last.Continues(m.id) {
		return m.id2 // if the server fails again, its replicas know the old one
	}
	return m.id
}

// Advancing reports whether a full resync is replacing the data by a later state of their own history. Saved is "" meanwhile
// because of the files, but the data in memory have at every moment all that they had before.
func (m *Machine) Advancing() bool { return m.link.advancing }

// Kept reports whether the stream is recorded for replicas.
func (m *Machine) Kept() bool { return m.kept }

// Peers returns the replicas, without observers, in the order in which they came. They are borrowed
// until the next call that changes the machine.
func (m *Machine) Peers() []*Peer { return m.master.replicas }

// HasHadReplica reports whether a replica has been admitted under the present replication ID.
func (m *Machine) HasHadReplica() bool { return m.idShared }

// Syncs returns how many replicas got all data, how many got the rest of the stream, and how many
// were refused the rest of the stream.
func (m *Machine) Syncs() (full, partial, refused int64) {
	return m.master.fullSyncs, m.master.partialSyncs, m.master.partialErrs
}

// ResetSyncs sets the counters of Syncs and Trouble to zero.
func (m *Machine) ResetSyncs() {
	m.master.fullSyncs, m.master.partialSyncs, m.master.partialErrs = 0, 0, 0
	m.master.trouble = Trouble{}
}

// ReasonEmpty is the reason of a MasterLink whose master does not have the data that the replica has, nor any others.
const ReasonEmpty = "the master is empty"

// MasterLink describes the link to the master.
type MasterLink struct {
	Host      string
	Port      int
	State     LinkState
	HeardMs   int64  // monotonic time when the master last sent something
	DownSince int64  // monotonic time when the link was lost, 0 if it never was up
	Reason    string // why the last attempt or link failed
	Offset    int64  // offset of the payload that is being received
	Known     bool   // the data are a state of a known history
	Synced    bool   // the present master has sent data or stream
	Stopped   bool   // the master has data that this replica cannot have, because of its settings
	Diverged  string // which write of a master the data lack until a full resync; "" if they lack none
	BacksOff  bool   // the server waits before it asks for a full resync that may be in vain
	Dropped   bool   // the data were deleted to free memory for those of the master, which have not come yet
	Watched   bool   // Sentinels monitor the master, whose identity is known
	upSince   int64  // monotonic time when the link became connected
	downMs    int64  // total time without link before DownSince
	Attempts  int    // attempts to connect since the link was last lost
	Dialed    int    // attempts to connect to the present master
	Why       string // why the present master last sent all data, one of WhyNew ...; "" if it has not
}

// Link returns a description of the link to the master.
func (m *Machine) Link() MasterLink {
	l := &m.link
	return MasterLink{
		Host: l.host, Port: l.port, State: l.state, HeardMs: l.heard, DownSince: l.downSince, Reason: l.reason, Offset: l.offset,
		Known: l.ownData || l.cached || l.state == LinkConnected, upSince: l.upSince, downMs: l.downMs, Attempts: l.attempts, Dialed: l.dialed,
		Why: l.why, Synced: l.synced, Stopped: l.stopped, Dropped: m.dropped, Diverged: m.diverged.Reason,
		BacksOff: l.state == LinkConnect && l.delayMs >= backoffMinMs, Watched: l.watched && l.expects != "",
	}
}

// UpMs returns for how many milliseconds the link has been up.
func (l MasterLink) UpMs(nowMs int64) int64 {
	if l.State != LinkConnected {
		return 0
	}
	return max(nowMs-l.upSince, 0)
}

// DownMs returns for how many milliseconds in total the link was down after it had first been up.
func (l MasterLink) DownMs(nowMs int64) int64 {
	if l.State == LinkConnected || l.DownSince == 0 {
		return l.downMs
	}
	return l.downMs + max(nowMs-l.DownSince, 0)
}

// Good returns the number of online replicas that have shown within the last maxLagMs milliseconds
// that they are there.
func (m *Machine) Good(nowMs, maxLagMs int64) (n int) {
	for _, p := range m.master.replicas {
		if p.counts() && nowMs-p.AckMs <= maxLagMs {
			n++
		}
	}
	return n
}

// Online returns the names of the online replicas that have told their port, nil if there are none.
func (m *Machine) Online() (names []string) {
	for _, p := range m.master.replicas {
		if p.State == PeerOnline && p.Info.Port != 0 {
			names = append(names, p.Name())
		}
	}
	return names
}

// Acked returns how many replicas have applied the stream up to offset, and how many have it on
// disk up to there.
func (m *Machine) Acked(offset int64) (applied, synced int) {
	for _, p := range m.master.replicas {
		if !p.counts() {
			continue
		}
		if p.Ack >= offset {
			applied++
		}
		if p.Synced >= offset {
			synced++
		}
	}
	return applied, synced
}

// Behind reports whether a replica that is being sent the stream has not applied it up to an offset.
func (m *Machine) Behind(offset int64) bool {
	return slices.ContainsFunc(m.master.replicas, func(p *Peer) bool { return p.State == PeerOnline && !p.Info.RDBOnly && p.Ack < offset })
}

// Address returns the address and port at which a replica can be reached, as far as they are known:
// those that it announced, or the address of its connection.
func (p *Peer) Address() (ip string, port int) {
	if p.Info.IP != "" {
		return p.Info.IP, p.Info.Port
	}
	ip = p.Info.Addr
	if colon := strings.LastIndexByte(ip, ':'); colon >= 0 {
		ip = strings.Trim(ip[:colon], "[]")
	}
	return ip, p.Info.Port
}

// Name returns how log lines name a replica. An observer never has the name of a replica.
func (p *Peer) Name() string {
	ip, port := p.Address()
	if p.Info.Observer {
		return ip + ":<observer>"
	}
	if port == 0 {
		return ip + ":<unknown-replica-port>"
	}
	return ip + ":" + strconv.Itoa(port)
}

func fullResyncLine(id string, offset int64) string {
	return fmt.Sprintf("+FULLRESYNC %s %d\r\n", id, offset)
}
