package slotmove

import (
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"kvorum/base/logx"
	"kvorum/base/slot"
	"kvorum/resp"
	"kvorum/rules/cluster/bus"
	rules "kvorum/rules/slotmove"
)

// A promoted replica may have keys of slots that have stayed with its failed master (rules/cluster/missingslots.go). That master returns
// with what its disk has, which can be older than these copies. They must go all the same, or they would bring back keys that
// clients delete there. So they are first written to a file.

// predecessor is a failed master that this node has replaced.
type predecessor struct {
	saved   bool  // the copies of its keys may be deleted
	pauseMs int64 // between attempts to write the file; it grows, because the disk is probably full
	retryAt int64
}

const savePauseMaxMs = 60_000

// errNotSaved postpones a comparison.
var errNotSaved = errors.New("the keys are not in a file yet")

// saveInherited writes the keys of slots that a former master of this node serves to a file. It reports whether they may be deleted.
func (cl *cleaner) saveInherited(owner bus.ID, p *predecessor, slots *slot.Set) bool {
	now := cl.m.Clock.NowMs()
	if now < p.retryAt {
		return false
	}
	text, saved, skipped := cl.restoreCommands(slots)
	back := fmt.Sprintf("The former master %s is back with slots %s. This node has %d keys of them, which may be newer or older",
		owner, rules.Text(slots.Ranges()), saved+skipped)
	where := "None is saved, because replica-diverged-files is 0."
	if saved > 0 {
		name, err := cl.m.SaveDiverged(fmt.Sprintf("%s-slot-%d-%08x", owner.String()[:8], slots.Next(0), crc32.ChecksumIEEE(text)), text)
		if err != nil {
			cl.m.Log.Warningf("%s. They stay until they can be written to a file, or replica-diverged-files is 0: %s. "+
				"Meanwhile kvorum cluster fix would bring back those that clients delete.", back, logx.Reason(err))
			p.pauseMs = min(2*p.pauseMs+1000, savePauseMaxMs)
			p.retryAt = now + p.pauseMs
			return false
		}
		where = fmt.Sprintf("%d are saved in %s: compare them before you send any to that node.", saved, name)
	}
	if skipped > 0 {
		_, _ = cl.m.SaveDiverged("", nil) // fails, so that INFO counts the unsaved file
	}
	if saved+skipped > 0 {
		cl.m.Log.Warningf("%s, and deletes those that the former master has, too. %s", back, where)
	}
	p.saved = true
	return true
}

// restoreCommands returns the commands that make the keys of slots again. If saving is turned off, it only counts the keys.
func (cl *cleaner) restoreCommands(slots *slot.Set) (text []byte, saved, skipped int) {
	turnedOff := !cl.m.SavesDiverged()
	for db := range cl.m.Engine.KS.DBCount() {
		if cl.m.firstUsed(slots, cl.m.Engine.KS.DB(db).SlotLen) < 0 {
			continue
		}
		if db > 0 {
			text = resp.AppendCommandStrings(text, "SELECT", strconv.Itoa(db))
		}
		for s := slots.Next(0); s < slot.Count; s = slots.Next(s + 1) {
			cursor := uint64(s)
			for more := true; more; more = cursor != 0 {
				var keys [][]byte
				cursor, keys = cl.some(db, s, cursor)
				for _, key := range keys {
					if turnedOff {
						skipped++
					} else if command := cl.restoreCommand(db, key); command != nil {
						text = append(text, command...)
						saved++
					}
				}
			}
		}
	}
	return text, saved, skipped
}

// restoreCommand returns the command that makes a key again, with its TTL; nil if the key has gone.
func (cl *cleaner) restoreCommand(db int, key []byte) []byte {
	var expiry, dump []byte
	cl.whenThawed(func() { // otherwise nothing is deleted either
		cl.turnTo(db)
		expiry = cl.work.DoUnrenamed(cl.named, []byte("PEXPIRETIME"), key)
		dump = cl.work.DoUnrenamed(cl.named, []byte("DUMP"), key)
	})
	head, payload, _ := strings.Cut(string(dump), "\r\n")
	if !strings.HasPrefix(head, "$") || payload == "" {
		return nil
	}
	at, _ := strconv.ParseInt(strings.Trim(string(expiry), ":\r\n"), 10, 64) // -1: no TTL
	return resp.AppendCommandStrings(nil, "RESTORE", string(key), strconv.FormatInt(max(at, 0), 10), payload[:len(payload)-2], "REPLACE", "ABSTTL")
}
