package command

import "fmt"

// Dialect is the product whose commands a replication stream or an AOF has: the same command of a module can leave different values.
// The snapshot in front of the commands tells it.
type Dialect uint32

// The dialects. Snapshots of kvorum store the numbers that Stored returns.
const (
	DialectOwn    Dialect = iota // kvorum, or unknown
	DialectRedis7                // Redis Stack
	DialectRedis8                // any version of Redis 8
	DialectValkey
	DialectRedis88 // known to be Redis 8.8 or later
)

// Stored returns the nearest dialect that all releases of kvorum know.
func (d Dialect) Stored() Dialect {
	if d == DialectRedis88 {
		return DialectRedis8
	}
	return d
}

// IsRedis reports whether d is that of any version of Redis.
func (d Dialect) IsRedis() bool { return d == DialectRedis7 || d.IsRedis8() }

// IsRedis8 reports whether d is that of Redis 8.0 or later.
func (d Dialect) IsRedis8() bool { return d == DialectRedis8 || d == DialectRedis88 }

// ReportUncertain counts a replayed command whose result may not be that of its origin. For the first ones it logs what describe returns,
// with the place in the manual.
func (c *Ctx) ReportUncertain(manual string, describe func() string) {
	const loggedMax = 10
	if n := c.World.CountUncertain(); n <= loggedMax || n&(n-1) == 0 {
		c.Host.Server.Log(fmt.Sprintf("%s (%d such commands: uncertain_writes in INFO). See docs/ops/%s", describe(), n, manual))
	}
}
