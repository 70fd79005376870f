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
		all = append(append(all, h.replies), h.more().long...)
	}
	count := 1
	if cl.Flags&(command.Subscribed|command.Monitor) == 0 {
		count = countReplies(bytes.Join(all, nil))
	}
	if !cl.recovers() {
		cl.Conn.Send(bytes.Repeat([]byte(w.Refusal()), count))
	}
	cl.held, cl.closedByServer = held{}, true
	cl.Conn.CloseAfterWrite()
}

// countReplies returns how many values are in some output, without messages of RESP3.
func countReplies(out []byte) (count int) {
	var cutter resp.ReplyCutter
	for {
		n, ended, err := cutter.Next(out)
		if !ended || err != nil {
			return count
		}
		if out[0] != '>' {
			count++
		}
		out = out[n:]
	}
}
