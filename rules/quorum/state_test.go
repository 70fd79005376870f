package quorum

import (
	"bytes"
	"encoding/json"
	"os"
	"testing"
)

func savedState(t testing.TB) (text []byte, s State) {
	text, err := os.ReadFile("testdata/format1.json")
	if err == nil {
		s, err = ParseState(text)
	}
	if err != nil {
		t.Fatal(err)
	}
	return text, s
}

// Each later version must read all fields of this file.
func TestFirstFormatIsReadWhole(t *testing.T) {
	text, s := savedState(t)
	var want, have bytes.Buffer
	if json.Compact(&want, text) != nil || json.Compact(&have, s.Text()) != nil || want.String() != have.String() {
		t.Errorf("have %s\nwant %s", &have, &want)
	}
}

func TestDamagedStatesAreRefused(t *testing.T) {
	text, _ := savedState(t)
	for _, change := range [][2]string{{`"format": 1`, `"format": 3`}, {`"k": 1`, `"k": 0`}, {`"id": "09`, `"id": "19`}, {`"lists"`, `"other"`}, {"\n}", ""}} {
		if _, err := ParseState(bytes.Replace(text, []byte(change[0]), []byte(change[1]), 1)); err == nil {
			t.Errorf("a state with %s for %s is accepted", change[1], change[0])
		}
	}
}

// No request or answer of another server makes the machine fail.
func FuzzMessage(f *testing.F) {
	_, saved := savedState(f)
	for _, kind := range []Kind{Poll, PreVote, Prepare, TakeOver} {
		for _, standing := range []Standing{Leads, Follows, Elects} {
			msg := Message{Kind: kind, ID: saved.Promise.By, Standing: standing, Promise: Epoch{5, saved.Promise.By}, Term: saved.Term, Group: saved.Group, Complete: true}
			f.Add([]byte(msg.Text()), standing == Leads)
		}
	}
	f.Fuzz(func(t *testing.T, text []byte, follows bool) {
		msg, err := ParseMessage(text)
		if err != nil {
			return
		}
		m, events := New(Config{K: 1, LeaseMs: leaseMs}, saved, 1), []Event{Started{}, Asked{1, msg}}
		if follows {
			events[0] = Started{saved.Followed}
		}
		for ms := int64(1); len(events) > 0 && ms < 5000; ms += 100 {
			m.Step(ms, View{ReplID: "h"}, events[0])
			events = events[1:]
			for _, o := range m.Take() {
				switch a := o.Do.(type) {
				case Ask:
					events = append(events, Answered{Call: a.Call, Message: msg}, Asked{1, msg})
				case Save, Replicate, AssignReplID, Promote, Serve:
					events = append([]Event{Done{}}, events...)
				}
			}
			if m.next == nil {
				m.Status()
			}
		}
	})
}
