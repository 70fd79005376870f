package cluster

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/base/logx"
	"kvorum/base/slot"
	rules "kvorum/rules/cluster"
)

// A command that changes the cluster is answered when nodes.conf has the change, so a process that is
// killed right afterwards remembers it; and the last change before the end of the server is not lost.
func TestChangesAreSavedBeforeTheReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var saved []byte
		allowed := make(chan struct{}, 100)
		began := time.Now()
		d := New(Options{
			Machine: rules.New(rules.Settings{Timeout: 1000}, 1), NowMs: func() int64 { return time.Since(began).Milliseconds() + 1 },
			View: func() rules.ServerView { return rules.ServerView{} }, Act: func(rules.DataAction) {}, Show: func(*rules.View) {}, Locate: func(*rules.Place) {}, Log: logx.New(logx.Options{}),
			Write: func(text []byte) error {
				<-allowed
				saved = text
				return nil
			},
			Sync: func() error { return nil },
		})
		stop, over := make(chan struct{}), make(chan struct{})
		go func() {
			d.Run(nil, stop)
			close(over)
		}()
		allowed <- struct{}{} // for the new node itself
		synctest.Wait()
		answered := false
		go func() {
			if err := d.Change(func(m *rules.Machine) error { return m.SetSlots([]slot.Range{{First: 5, Last: 9}}, true) }, false); err != nil {
				t.Error(err)
			}
			d.Settle()
			answered = true
		}()
		synctest.Wait()
		if answered {
			t.Error("a change is confirmed before nodes.conf has it")
		}
		allowed <- struct{}{}
		synctest.Wait()
		if !answered || !bytes.Contains(saved, []byte("connected 5-9\n")) {
			t.Errorf("answered: %t, nodes.conf has %q", answered, saved)
		}
		if err := d.Change(func(m *rules.Machine) error { return m.SetSlots([]slot.Range{{First: 7, Last: 9}}, false) }, false); err != nil {
			t.Error(err)
		}
		d.SettleSoon()
		close(stop)
		close(allowed)
		<-over
		if !bytes.Contains(saved, []byte("connected 5-6\n")) {
			t.Errorf("after the end nodes.conf has %q", saved)
		}
		if done, err := d.ChangeSaved(func(m *rules.Machine) error { return m.SetSlots([]slot.Range{{First: 5, Last: 6}}, false) }); !done || err == nil {
			t.Errorf("a change after the end is saved: done %t, error %v", done, err)
		}
		d.Settle() // returns, too
		if !bytes.Contains(saved, []byte("connected 5-6\n")) {
			t.Errorf("nodes.conf has changed after the end: %q", saved)
		}
	})
}

// An event loop can confirm a change by itself, after nodes.conf has it. While the disk is busy with the file the loop is
// told to leave that to a goroutine.
func TestEventLoopsNeverWaitForTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var saved []byte
		disk := make(chan struct{})
		began := time.Now()
		d := New(Options{
			Machine: rules.New(rules.Settings{Timeout: 1000}, 1), NowMs: func() int64 { return time.Since(began).Milliseconds() + 1 },
			View: func() rules.ServerView { return rules.ServerView{} }, Show: func(*rules.View) {}, ShowAlone: func(*rules.View) bool { return true },
			Locate: func(*rules.Place) {}, Log: logx.New(logx.Options{}),
			Write: func(text []byte) error { saved = text; return nil },
			Sync:  func() error { <-disk; return nil },
		})
		stop, over := make(chan struct{}), make(chan struct{})
		go func() {
			d.Run(nil, stop)
			close(over)
		}()
		change := func(s int) {
			if err := d.Change(func(m *rules.Machine) error { return m.SetSlots([]slot.Range{{First: s, Last: s}}, true) }, true); err != nil {
				t.Error(err)
			}
		}
		synctest.Wait()
		change(5)
		if d.SettleNow() {
			t.Error("an event loop writes to the file while the disk is busy with it")
		}
		d.Settle()
		close(disk)
		synctest.Wait()
		change(7)
		if !d.SettleNow() || !bytes.Contains(saved, []byte("connected 5 7\n")) {
			t.Errorf("nodes.conf has %q", saved)
		}
		err := d.Change(func(m *rules.Machine) error {
			m.Configure(rules.Settings{Timeout: 1000, Hostname: strings.Repeat("x", loopBytes)})
			return nil
		}, true)
		if err != nil {
			t.Error(err)
		}
		d.Settle()
		change(11)
		if d.SettleNow() {
			t.Errorf("an event loop writes %d bytes", len(saved))
		}
		d.Settle()
		close(stop)
		<-over
	})
}
