package command

import (
	"fmt"

	"kvorum/base/capability"
)

// ErrNewer returns the error of a command or an option that the server of compatible-with does not have. came, a
// version of server, and compatible are versions as in Settings.CompatibleWith.
func ErrNewer(name, server string, came, compatible int) string {
	const hundred = 100
	return fmt.Sprintf("-ERR %s came with %s %d.%d, and compatible-with is %d.%d",
		name, server, came/hundred, came%hundred, compatible/hundred, compatible%hundred)
}

// Forbids reports whether compatible-with forbids what needs a capability. A master and an AOF may use everything.
func (c *Ctx) Forbids(need capability.Capability) bool {
	return !capability.CompatibleWith(c.CompatibleWith).Has(need) && !c.Sess.Replays()
}

// RefusesNewer replies an error and returns true if compatible-with forbids an option.
func (c *Ctx) RefusesNewer(option string, need capability.Capability) bool {
	if !c.Forbids(need) {
		return false
	}
	c.Err(ErrNewer(option, "Redis", need.InRedisSince(), c.CompatibleWith))
	return true
}
