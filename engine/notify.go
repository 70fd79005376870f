package engine

import (
	"slices"

	"kvorum/base/num"
	"kvorum/command"
)

// Names of the channels that keyspace events are published on.
const (
	keyspacePrefix = "__keyspace@"
	keyeventPrefix = "__keyevent@"
	eventSuffix    = "__:"
)

// eventPublisher tells the subscribers of keyspace events.
type eventPublisher struct {
	ctx     *command.Ctx
	channel []byte // scratch: the name of a channel
	text    []byte // scratch: the name of an event
}

// publish tells the subscribers of a keyspace event: on the channel of the key,
// then on that of the event, as notify-keyspace-events says. Under the locks of the
// key, so that events come in the order of the data. key is borrowed.
func (p *eventPublisher) publish(_ uint32, event string, key []byte, db int) {
	bus := p.ctx.Bus
	if bus.Idle() || p.isCopy(key) {
		return
	}
	p.text = append(p.text[:0], event...)
	mask, from := p.ctx.NotifyMask, p.ctx.MessagesFrom()
	if mask&command.NotifyKeyspace != 0 {
		p.channel = append(appendEventName(p.channel[:0], keyspacePrefix, db), key...)
		bus.PublishFrom(from, p.channel, p.text)
	}
	if mask&command.NotifyKeyevent != 0 {
		p.channel = append(appendEventName(p.channel[:0], keyeventPrefix, db), event...)
		bus.PublishFrom(from, p.channel, key)
	}
	if len(p.ctx.EventFields) > 0 {
		p.publishFields(event, key, db)
	}
	if cap(p.channel) > channelKept {
		p.channel = nil
	}
}

// isCopy reports whether a key is in a hidden slot: one that is being imported, or has been given away. The node that serves the slot
// publishes its events.
func (p *eventPublisher) isCopy(key []byte) bool {
	ks := p.ctx.KS
	return ks.Hidden() != nil && ks.Hides(ks.Key(key).Hash)
}

// publishFields publishes an event of a hash on the channels of Redis 8.8 that name its fields. In their messages a name is
// LENGTH:BYTES, and names are separated by commas.
func (p *eventPublisher) publishFields(event string, key []byte, db int) {
	bus, mask, from := p.ctx.Bus, p.ctx.NotifyMask, p.ctx.MessagesFrom()
	var fields []byte
	for i, f := range p.ctx.EventFields {
		if i > 0 {
			fields = append(fields, ',')
		}
		fields = append(append(num.AppendInt(fields, int64(len(f))), ':'), f...)
	}
	bar := []byte{'|'}
	if mask&command.NotifySubkeyspace != 0 {
		p.channel = append(appendEventName(p.channel[:0], "__subkeyspace@", db), key...)
		bus.PublishFrom(from, p.channel, slices.Concat(p.text, bar, fields))
	}
	if mask&command.NotifySubkeyevent != 0 {
		p.channel = append(appendEventName(p.channel[:0], "__subkeyevent@", db), event...)
		bus.PublishFrom(from, p.channel, slices.Concat(append(num.AppendInt(nil, int64(len(key))), ':'), key, bar, fields))
	}
	if mask&command.NotifySubkeyItem != 0 && !slices.Contains(key, '\n') { // the newline separates key and field
		for _, f := range p.ctx.EventFields {
			p.channel = append(append(append(appendEventName(p.channel[:0], "__subkeyspaceitem@", db), key...), '\n'), f...)
			bus.PublishFrom(from, p.channel, p.text)
		}
	}
	if mask&command.NotifySubkeyKeyEvent != 0 {
		p.channel = append(append(append(appendEventName(p.channel[:0], "__subkeyspaceevent@", db), event...), '|'), key...)
		bus.PublishFrom(from, p.channel, fields)
	}
}

// channelKept bounds the scratch that a long key leaves.
const channelKept = 64 << 10

func appendEventName(dst []byte, prefix string, db int) []byte {
	return append(num.AppendInt(append(dst, prefix...), int64(db)), eventSuffix...)
}

// forbiddenWhileSubscribed reports whether a session that is subscribed must not use a command.
func forbiddenWhileSubscribed(s *command.Session, spec *command.Spec) bool {
	return s.Flags&command.Subscribed != 0 && s.Proto == 2 && !spec.WhileSubscribed
}

// errSubscribed is the error of a command that a subscriber must not use: in RESP2 its
// reply could not be told from messages.
func errSubscribed(spec *command.Spec) string {
	return "-ERR Can't execute '" + spec.FullName() +
		"': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
}
