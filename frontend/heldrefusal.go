package frontend

import (
	"bytes"

	"kvorum/command"
	"kvorum/resp"
	"kvorum/rules/quorum"
)

// refuseHeld ends the connection of a client whose held output cannot be shown, with an error for each reply. On its loop.
func (cl *Client) refuseHeld() {
	var w quorum.CommitWait
	var all [][]byte
	for h := &cl.held; h != nil; h = h.more().next {
		w.Join(&h.more().wait)
		all = h.pieces(all)
	}
	count := 1
	if cl.Flags&(command.Subscribed|command.Monitor) == 0 {
		count = countReplies(all)
	}
	// A subscriber of a replaced master that has asked nothing is only disconnected, as it is without the setting.
	_, aborted := cl.state.f.commits.releasable(&w)
	onlyListens := aborted && cl.Flags&command.Subscribed != 0 && !cl.held.awaitsReplies()
	if !cl.recovers() && !onlyListens && !cl.held.more().midReply { // an error would pass for a part of that reply
		cl.Conn.Send(bytes.Repeat([]byte(w.Refusal()), count))
	}
	cl.endWithoutHeld()
}

// countReplies returns how many values are begun in some output, without messages of RESP3.
func countReplies(pieces [][]byte) (count int) {
	var cutter resp.ReplyCutter
	var out []byte // what the cutter has left of the pieces so far
	for _, piece := range pieces {
		out = append(out, piece...)
		for len(out) > 0 {
			begins := !cutter.Within() && out[0] != '>'
			n, _, err := cutter.Next(out)
			if err != nil {
				return count
			}
			if n == 0 {
				break
			}
			if begins {
				count++
			}
			out = out[n:]
		}
	}
	return count
}
