package command

import "fmt"

// ErrNewer returns the error of a command or an option that the server of compatible-with does not have. came, a
// version of server, and compatible are versions as in Settings.CompatibleWith.
func ErrNewer(name, server string, came, compatible int) string {
	const hundred = 100
	return fmt.Sprintf("-ERR %s came with %s %d.%d, and compatible-with is %d.%d",
		name, server, came/hundred, came%hundred, compatible/hundred, compatible%hundred)
}

// RefusesNewer replies an error and returns true if compatible-with forbids an option that came with a version of Redis.
// A master and an AOF may use all options.
func (c *Ctx) RefusesNewer(option string, came int) bool {
	if c.CompatibleWith == 0 || came <= c.CompatibleWith || c.Sess.Replays() {
		return false
	}
	c.Err(ErrNewer(option, "Redis", came, c.CompatibleWith))
	return true
}
