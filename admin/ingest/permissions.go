package ingest

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvorum/admin/wire"
	"kvorum/client"
)

// What a server refuses is found out before the first key is copied.

// refusals are in the replies of servers that refuse a command whatever its arguments are: it is renamed or switched off, or
// the user may not use it. A user who may read only some keys gets another reply.
var refusals = []string{"permissions to run", "unknown command", "not allowed", "disabled"}

// refused reports whether a server refuses a command whatever its arguments are.
func refused(err error) bool {
	var reply *client.ReplyError
	return errors.As(err, &reply) && slices.ContainsFunc(refusals, func(s string) bool { return strings.Contains(reply.Text, s) })
}

// mayRead returns an error if the server refuses the commands by which keys are read and compared.
func (src *source) mayRead() error {
	for _, words := range [][]string{{"SCAN", "0", "COUNT", "1"}, {"DUMP", ""}, {"PTTL", ""}, {"EXISTS", ""}, {"TYPE", ""}} {
		if _, err := src.conn.Do(words...); refused(err) {
			return errors.Join(err, wire.Failf("An import needs the command %s. Nothing was imported.", words[0]))
		}
	}
	return nil
}

// mayPause finds out whether the server can let its writers wait.
func (p *part) mayPause() error {
	_, err := p.src.conn.Do("CLIENT", "PAUSE", "0", "WRITE")
	var reply *client.ReplyError
	switch {
	case refused(err):
		errors.As(err, &reply)
		p.noPause = fmt.Sprintf("%s refuses CLIENT PAUSE (%s), so writers are not paused.", p.src.conn.Address, reply.Text)
	case errors.As(err, &reply):
		p.noPause = "Redis before 6.2 cannot pause them."
	default:
		return err
	}
	return nil
}

// mayMove returns an error if the server refuses the request that would empty it.
func (src *source) mayMove() error {
	const advice = "Add --copy, and empty it when nobody uses it any more."
	// The script asks for this permission only in Redis 7. A renamed command has no description.
	v, err := src.conn.Do("COMMAND", "INFO", "FLUSHDB")
	if err == nil && len(v.Elems) == 1 && len(v.Elems[0].Elems) == 0 {
		return wire.Failf("%s has no command FLUSHDB, by which it would be emptied. %s", src.conn.Address, advice)
	}
	if _, err := src.conn.Do(src.emptying("")...); err != nil {
		return errors.Join(err, wire.Failf("This server cannot be emptied without losing a write, which takes a script with INFO and FLUSHDB. %s", advice))
	}
	return nil
}
