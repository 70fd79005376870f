package server

// Reasons for which the data may be frozen.
const (
	frozenForFailover uint32 = 1 << iota // FAILOVER, or the recovery of writes from replicas
	frozenForCluster                     // a replica takes over in a cluster
	frozenForEnd
	frozenForHandover
)

// freeze delays all commands that would change data, until thaw. When it returns, all earlier
// changes are in the replication stream.
func (s *Server) freeze(why uint32) {
	if s.cluster != nil {
		s.cluster.moves.Freeze(why) // first, so that no other move hands slots over afterwards
		s.cluster.moves.Interrupt("The dataset was frozen during slot migration")
	}
	s.eng.Settled(func() {
		s.frozen |= why
		s.eng.Freeze()
		s.eng.Feed.Merge()
	})
}

// thaw ends a freeze for one reason. The data stay frozen if there is another reason.
func (s *Server) thaw(why uint32) {
	if s.cluster != nil && why == frozenForFailover {
		s.cluster.recovered()
	}
	s.eng.Exclusive(func() {
		s.frozen &^= why
		if s.frozen == 0 {
			s.eng.Thaw()
		}
	})
	if s.cluster != nil {
		s.cluster.moves.Thaw(why)
	}
	s.front.ResumeAll()
}
