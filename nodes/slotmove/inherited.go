package slotmove

import (
	"fmt"
	"strconv"
	"strings"

	"kvorum/base/logx"
	"kvorum/base/slot"
	"kvorum/resp"
	"kvorum/rules/cluster/bus"
	rules "kvorum/rules/slotmove"
)

// A promoted replica may have keys of slots that have stayed with its failed master (lacks.go of rules/cluster). That master returns
// with what its disk has, which can be older than these copies. They must go all the same, or they would bring back keys that
// clients delete there. So they are first written to a file.

// saveInherited writes the keys of slots that a former master of this node serves to a file, as RESTORE commands.
func (cl *cleaner) saveInherited(owner bus.ID, slots *slot.Set) {
	var text []byte
	saved, skipped, most := 0, 0, cl.m.DivergedMax()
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
					if int64(len(text)) >= most {
						skipped++
					} else if command := cl.restoreCommand(db, key); command != nil {
						text = append(text, command...)
						saved++
					}
				}
			}
		}
	}
	if saved+skipped == 0 {
		return
	}
	where := "None is saved: see replica-diverged-files and replica-diverged-size."
	if saved > 0 {
		name, err := cl.m.SaveDiverged(fmt.Sprintf("%s-slot-%d-%d", owner.String()[:8], slots.Next(0), len(text)), text)
		where = fmt.Sprintf("%d are saved in %s: compare them before you send any to that node.", saved, name)
		if err != nil {
			where = "They cannot be written to a file: " + logx.Reason(err)
		}
	}
	cl.m.Log.Warningf("The former master %s is back with slots %s. This node has %d keys of them, which may be newer or older, and deletes "+
		"those that the former master has, too. %s", owner, rules.Text(slots.Ranges()), saved+skipped, where)
}

// restoreCommand returns the command that makes a key again, with its TTL; nil if the key has gone.
func (cl *cleaner) restoreCommand(db int, key []byte) []byte {
	expiry, _ := cl.ask(db, []byte("PEXPIRETIME"), key) // without a reply the key counts as gone
	dump, _ := cl.ask(db, []byte("DUMP"), key)
	head, payload, _ := strings.Cut(string(dump), "\r\n")
	if !strings.HasPrefix(head, "$") || payload == "" {
		return nil
	}
	at, _ := strconv.ParseInt(strings.Trim(string(expiry), ":\r\n"), 10, 64) // -1: no TTL
	return resp.AppendCommandStrings(nil, "RESTORE", string(key), strconv.FormatInt(max(at, 0), 10), payload[:len(payload)-2], "REPLACE", "ABSTTL")
}
