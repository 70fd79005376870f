package proxy

import (
	"bufio"
	"context"
	"strings"
	"time"

	"kvorum/proxy/backend"
	"kvorum/proxy/dialect"
)

// Failed implements backend.Health. One crash breaks the connections of all event loops, and is one failure: what
// began before the newest failure is not counted.
func (s *server) Failed(since int64) {
	pool := s.pool
	pool.mu.Lock()
	defer pool.mu.Unlock()
	o := pool.setup.options
	if !o.Eject || since < s.failedAt || s.ejected || !pool.layout.hasMaster(s) {
		return
	}
	s.failedAt = pool.proxy.net.Mono()
	s.failures++
	s.Failing.Store(true)
	if s.failures < o.FailureLimit {
		return
	}
	s.ejected, s.ejectAt = true, time.Now()
	pool.ejects++
	pool.change()
	probe := "PING"
	if protocol := o.Dialect.Protocol; protocol != nil {
		probe = "the request " + protocol.Probe
	}
	meanwhile := [...]string{
		Rehash:      "its keys go to the other servers",
		Refuse:      "requests for its keys get an error",
		ReadReplica: "reads of its keys go to its replicas, if it has any, and other requests get an error",
	}
	pool.proxy.log.Warningf("Pool %s: server %s has failed %d times in a row: %s until it answers %s",
		pool.name, s.Title, s.failures, meanwhile[o.EjectPolicy], probe)
	go s.awaitReturn(pool.background, o)
}

// hasMaster reports whether a server is the master of a shard.
func (l *layout) hasMaster(s *server) bool {
	for i := range l.shards {
		if l.shards[i].master == s {
			return true
		}
	}
	return false
}

// ejectedTitles names the ejected servers for a message; "" if there is none.
func (l *layout) ejectedTitles() string {
	var titles []string
	for _, sh := range l.shards {
		if sh.ejected {
			titles = append(titles, sh.master.Title)
		}
	}
	return strings.Join(titles, ", ")
}

// Recovered implements backend.Health.
func (s *server) Recovered() {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	s.failures = 0
	s.Failing.Store(false)
}

// awaitReturn asks an ejected server again and again whether it answers, and gives it its keys back when it does.
func (s *server) awaitReturn(ctx context.Context, o *PoolOptions) {
	for back := false; !back; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(max(o.RetryAfter, backend.ReconnectPause)):
		}
		back = s.answers(ctx, o)
		s.pool.mu.Lock()
		if back { // otherwise ejected stays as it is: a reload may have ended the ejection meanwhile
			s.ejected, s.failures = false, 0
			s.Failing.Store(false)
			s.pool.change()
			if s.reported {
				s.pool.proxy.log.Noticef("Pool %s: server %s answers again, and stays ejected until all proxies can use it", s.pool.name, s.Title)
			} else {
				s.pool.proxy.log.Noticef("Pool %s: server %s answers again and has its keys back", s.pool.name, s.Title)
			}
		}
		back = back || !s.pool.layout.hasMaster(s) // a master that Sentinels have replaced is not asked any more
		s.pool.mu.Unlock()
	}
}

// answers reports whether the server answers PING, or the probe of its protocol.
func (s *server) answers(ctx context.Context, o *PoolOptions) bool {
	if protocol := o.Dialect.Protocol; protocol != nil {
		return s.answersProbe(ctx, protocol, o.waitTimeout())
	}
	conn, err := s.Access.Connect(ctx, s.Address, o.waitTimeout())
	if err != nil {
		return false
	}
	defer conn.Close()
	reply, err := conn.Do("PING")
	return err == nil && !reply.IsError()
}

// answersProbe reports whether a server that does not speak RESP answers the probe of its protocol.
func (s *server) answersProbe(ctx context.Context, protocol *dialect.Protocol, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := s.Access.Dial(ctx, s.Address)
	if err != nil {
		return false
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(timeout))      // a connection that is broken already fails below
	_, _ = conn.Write([]byte(protocol.Probe + "\r\n")) // without the request no reply comes
	line, err := bufio.NewReader(conn).ReadSlice('\n')
	return err == nil && strings.HasPrefix(string(line), protocol.ProbeReply)
}
