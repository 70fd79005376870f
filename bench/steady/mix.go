package steady

import (
	"fmt"
	"math/rand/v2"
	"strconv"
)

// part is one application of the mix. It belongs to one goroutine.
type part interface {
	fill(p *pipeline)             // adds the requests that write its live data
	round(p *pipeline, round int) // adds the requests of a round; rounds count from 0
}

const (
	smallValue  = "0123456789abcdef0123456789abcdef"
	settingsKey = KeyPrefix + "settings"
)

// name returns the name of a key or channel of the load.
func name(format string, args ...any) string { return KeyPrefix + fmt.Sprintf(format, args...) }

// queues are reliable job queues: a worker moves a job to a second list, and removes it there when it is done.
type queues struct{ jobs int }

const (
	queueCount, queueLength = 12, 2000
	jobsPerRound            = 10
)

func (q *queues) nextJob() string {
	q.jobs++
	return fmt.Sprintf("job:%012d:%s", q.jobs, smallValue)
}

func (q *queues) fill(p *pipeline) {
	for i := range queueCount {
		waiting := name("{queue:%d}:waiting", i)
		words := []string{"LPUSH", waiting}
		for range queueLength {
			words = append(words, q.nextJob())
		}
		p.add(waiting, queueLength, words...)
	}
}

func (q *queues) round(p *pipeline, round int) {
	waiting, active := name("{queue:%d}:waiting", round%queueCount), name("{queue:%d}:active", round%queueCount)
	for range jobsPerRound {
		p.add(waiting, queueLength+1, "LPUSH", waiting, q.nextJob())
		p.add(waiting, anySize, "LMOVE", waiting, active, "RIGHT", "LEFT")
	}
	p.add(active, jobsPerRound, "RPOP", active, strconv.Itoa(jobsPerRound))
}

// leaderboards have scores that change, and a ranking that is computed anew from them, which replaces a large sorted set.
// ZUNION makes a large temporary one.
type leaderboards struct {
	random           *rand.Rand
	rankingsPerRound int
}

const (
	boardCount, boardMembers = 6, 3000
	scoresPerRound           = 10
)

func (*leaderboards) fill(p *pipeline) {
	for i := range boardCount {
		scores := name("{board:%d}:scores", i)
		words := []string{"ZADD", scores}
		for member := range boardMembers {
			words = append(words, strconv.Itoa(member), player(member))
		}
		p.add(scores, boardMembers, words...)
	}
}

func player(number int) string { return "player:" + strconv.Itoa(number) }

func (l *leaderboards) round(p *pipeline, round int) {
	scores, ranking := name("{board:%d}:scores", round%boardCount), name("{board:%d}:ranking", round%boardCount)
	for range scoresPerRound {
		p.add(scores, 0, "ZADD", scores, strconv.Itoa(l.random.IntN(boardMembers)), player(l.random.IntN(boardMembers)))
	}
	p.add(scores, boardMembers, "ZUNION", "1", scores)
	for range l.rankingsPerRound {
		p.add(ranking, boardMembers, "ZUNIONSTORE", ranking, "1", scores)
		p.add(ranking, 10, "ZREVRANGE", ranking, "0", "9")
	}
}

// streams are capped, and each has two groups. A consumer reads and acknowledges one batch, and is then replaced by another.
type streams struct{ entries int }

const (
	streamCount, streamLength = 6, 5000
	entriesPerRound           = 10
)

var groups = []string{"billing", "audit"}

// append adds an entry, and returns its ID.
func (s *streams) append(p *pipeline, key string) string {
	s.entries++
	id := strconv.Itoa(s.entries) + "-0"
	p.add(key, len(id), "XADD", key, "MAXLEN", "~", strconv.Itoa(streamLength), id, "event", smallValue)
	return id
}

func (s *streams) fill(p *pipeline) {
	for i := range streamCount {
		key := name("stream:%d", i)
		for range streamLength {
			s.append(p, key)
		}
		for _, group := range groups {
			p.add(key, anySize, "XGROUP", "CREATE", key, group, "$")
		}
	}
}

func (s *streams) round(p *pipeline, round int) {
	key, consumer := name("stream:%d", round%streamCount), "consumer:"+strconv.Itoa(round)
	var ids []string
	for range entriesPerRound {
		ids = append(ids, s.append(p, key))
	}
	for _, group := range groups {
		p.add(key, 1, "XREADGROUP", "GROUP", group, consumer, "STREAMS", key, ">")
		p.add(key, len(ids), append([]string{"XACK", key, group}, ids...)...)
		p.add(key, 0, "XGROUP", "DELCONSUMER", key, group, consumer)
	}
}

// sessions are hashes with a TTL. Recent ones are used again, which renews their TTL; some end by a logout, and the others expire.
type sessions struct {
	random *rand.Rand
	count  int
}

const (
	sessionSeconds   = 10
	sessionsPerRound = 10
	recentSessions   = sessionSeconds * roundsPerSecond * sessionsPerRound / 2
)

func (*sessions) write(p *pipeline, number int) {
	key := name("session:%d", number)
	p.add(key, anySize, "HSET", key, "user", player(number), "token", smallValue)
	p.add(key, anySize, "EXPIRE", key, strconv.Itoa(sessionSeconds))
}

func (s *sessions) fill(p *pipeline) {
	p.add(settingsKey, anySize, "SET", settingsKey, smallValue)
	for ; s.count < recentSessions; s.count++ {
		s.write(p, s.count)
	}
}

func (s *sessions) round(p *pipeline, _ int) {
	recent := func() int { return s.count - 1 - s.random.IntN(recentSessions) }
	for range sessionsPerRound {
		s.write(p, s.count)
		s.count++
		s.write(p, recent())
		read := name("session:%d", recent())
		p.add(read, anySize, "HGETALL", read)
	}
	ended := name("session:%d", recent())
	p.add(ended, anySize, "DEL", ended)
}
