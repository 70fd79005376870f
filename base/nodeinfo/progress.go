package nodeinfo

// attemptsMax is how many loads or full resyncs of one server count as progress. More are a loop, which waiting does not end.
const attemptsMax = 4

// Progress tells whether servers get closer to being in sync, so that a tool can wait as long as their data need. The writes of clients
// are no progress. The zero value is ready.
type Progress struct {
	servers map[string]*serverProgress
}

type serverProgress struct {
	bytes    int64 // loaded or received, at the last poll
	attempts int   // loads and full resyncs that have ended or begun again
	leastLag int64 // in bytes, since the last of them; 0 if the server has not lagged
}

// Advanced takes the servers that have answered, under names that outlast a restart. It reports whether, since the last call, one has
// loaded or received more data, or is closer to its master than ever before.
func (p *Progress) Advanced(now map[string]Status) (advanced bool) {
	if p.servers == nil {
		p.servers = map[string]*serverProgress{}
	}
	for name, s := range now {
		if p.servers[name] == nil {
			p.servers[name] = &serverProgress{}
		}
		if p.servers[name].note(s.Persistence.LoadedBytes+s.Link.SyncBytes, lagBytes(s, now)) {
			advanced = true
		}
	}
	return advanced
}

func (p *serverProgress) note(bytes, lag int64) (advanced bool) {
	if bytes < p.bytes {
		p.attempts++
		p.leastLag = 0
	}
	advanced = bytes != p.bytes
	p.bytes = bytes
	if lag > 0 && (p.leastLag == 0 || lag < p.leastLag) {
		p.leastLag, advanced = lag, true
	}
	return advanced && p.attempts < attemptsMax
}

// lagBytes returns how far a connected replica is behind its master, if that is among the servers; else 0.
func lagBytes(replica Status, servers map[string]Status) int64 {
	for _, s := range servers {
		if replica.Link.Up && s.IsMaster() && s.Position.SameStream(replica.Position) {
			return s.Position.Offset - replica.Link.Offset
		}
	}
	return 0
}
