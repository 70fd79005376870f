package command

import (
	"kvorum/data/keyspace"
	"kvorum/data/object"
	"kvorum/pubsub"
)

// Classes of keyspace events, as in notify-keyspace-events.
const (
	NotifyKeyspace = 1 << iota // K
	NotifyKeyevent             // E
	NotifyGeneric              // g
	NotifyString               // $
	NotifyList                 // l
	NotifySet                  // s
	NotifyHash                 // h
	NotifyZSet                 // z
	NotifyExpired              // x
	NotifyEvicted              // e
	NotifyStream               // t
	NotifyKeyMiss              // m
	NotifyLoaded               // modules only; no letter stands for it
	NotifyModule               // d
	NotifyNew                  // n

	NotifyOverwritten    // o
	NotifyTypeChanged    // c
	NotifyArray          // a
	NotifySubkeyspace    // S
	NotifySubkeyevent    // T
	NotifySubkeyItem     // I
	NotifySubkeyKeyEvent // V

	// NotifySubkeys are the channels that name the fields of a hash event.
	NotifySubkeys = NotifySubkeyspace | NotifySubkeyevent | NotifySubkeyItem | NotifySubkeyKeyEvent
)

// Notify publishes that event happened to a key in the database of the command. Called after the
// change.
func (c *Ctx) Notify(class uint32, event string, key []byte) {
	if c.NotifyMask&class != 0 {
		c.OnEvent(class, event, key, c.DB.Index())
	}
}

// NotifyIn is Notify for a key of another database.
func (c *Ctx) NotifyIn(db int, class uint32, event string, key []byte) {
	if c.NotifyMask&class != 0 {
		c.OnEvent(class, event, key, db)
	}
}

// NoteField adds a field to those that the next NotifyFields names. field is borrowed.
func (c *Ctx) NoteField(field []byte) {
	if c.NotifyMask&NotifySubkeys != 0 {
		c.EventFields = append(c.EventFields, string(field))
	}
}

// NotifyFields publishes an event of a hash in database db, with the fields of NoteField.
func (c *Ctx) NotifyFields(db int, event string, key []byte) {
	c.NotifyIn(db, NotifyHash, event, key)
	if c.EventFields != nil {
		c.EventFields = nil
	}
}

// Former is what a key had before it got a whole new value.
type Former struct {
	existed bool
	kind    object.Type
}

// FormerOf describes the entry of a key that is about to get a whole new value.
func FormerOf(e keyspace.Entry) Former {
	if !e.OK() {
		return Former{}
	}
	return Former{true, e.Type()}
}

// Existed reports whether the key had a value.
func (f Former) Existed() bool { return f.existed }

// NotifyReplaced publishes the events overwritten and type_changed for a key of database db that now has a value of type now.
func (c *Ctx) NotifyReplaced(db int, key []byte, was Former, now object.Type) {
	if c.NotifyMask&(NotifyOverwritten|NotifyTypeChanged) == 0 || !was.existed {
		return
	}
	c.NotifyIn(db, NotifyOverwritten, "overwritten", key)
	if was.kind != now {
		c.NotifyIn(db, NotifyTypeChanged, "type_changed", key)
	}
}

// MessagesFrom returns where the messages and events of the running command begin.
func (c *Ctx) MessagesFrom() pubsub.From {
	if c.Sess != nil && c.Sess.Flags&(MasterLink|RemovesCopies) != 0 {
		return pubsub.Elsewhere
	}
	return pubsub.Here
}

// Subscriber returns the session's subscriber; nil for a session that cannot get messages.
func (s *Session) Subscriber() *pubsub.Subscriber {
	if s.Sub == nil && s.Inbox != nil {
		s.Sub = pubsub.NewSubscriber(s.Peer.Owner(), s.Inbox, s.Proto)
	}
	return s.Sub
}
