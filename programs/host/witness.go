package host

import "slices"

// awaitsConversion reports whether a former witness host still runs as one: its Sentinel has never heard of a data server there.
func (s *session) awaitsConversion() bool {
	at := slices.IndexFunc(s.Hosts, func(m member) bool { return m.WasWitness })
	if at < 0 {
		return false
	}
	host := s.Hosts[at].Name
	known := s.knownToSentinel(s.sentinelOn(host).address())
	return len(known) > 0 && !slices.ContainsFunc(known, func(k service) bool { return k.program == dataServer && k.host == host })
}
