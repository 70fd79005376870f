package command

import "fmt"

// Dialect is the product whose commands a replication stream or an AOF has: the same command of a module can leave different values.
// The snapshot in front of the commands tells it.
type Dialect uint32

// The dialects. Snapshots of kvorum store these numbers.
const (
	DialectOwn    Dialect = iota // kvorum, or unknown
	DialectRedis7                // Redis Stack
	DialectRedis8
	DialectValkey
)

// ReportUncertain counts a replayed command whose result may not be that of its origin. For the first ones it logs what describe returns,
// with the place in the manual.
func (c *Ctx) ReportUncertain(manual string, describe func() string) {
	const loggedMax = 10
	if n := c.World.CountUncertain(); n <= loggedMax || n&(n-1) == 0 {
		c.Host.Server.Log(fmt.Sprintf("%s (%d such commands: uncertain_writes in INFO). See docs/ops/%s", describe(), n, manual))
	}
}
