// Package pubsubcmd holds the commands of publish and subscribe. Package pubsub knows who is
// subscribed to what; the server brings messages to the connections.
//
// The handlers of subscriptions run on the loop of their session. They first deliver the messages
// that wait for that loop, so their replies stand behind all older messages. The replies are
// messages themselves: CLIENT REPLY OFF does not silence them.
package pubsubcmd

import (
	"kvorum/command"
	"kvorum/pubsub"
	"kvorum/resp"
)

// Specs returns the rows of the family.
func Specs() []*command.Spec {
	return []*command.Spec{
		psubscribeSpec,
		publishSpec,
		pubsubSpec,
		punsubscribeSpec,
		spublishSpec,
		ssubscribeSpec,
		subscribeSpec,
		sunsubscribeSpec,
		unsubscribeSpec,
	}
}

// subscribing are the flags of the commands that begin and end subscriptions.
const subscribing = command.PubSub | command.NoScript | command.Loading | command.Stale

// names describes the arguments of most commands of this family.
func names(name, typ string, optional bool) []command.Arg {
	return []command.Arg{{Name: name, Type: typ, Optional: optional, Multiple: true}}
}

// subscriber returns the session's subscriber, or nil after the error reply for a
// session that cannot get messages.
func subscriber(c *command.Ctx) *pubsub.Subscriber {
	sub := c.Sess.Subscriber()
	if sub == nil {
		c.Err("-ERR " + command.AsciiUpper([]byte(c.Spec.Name)) + " isn't allowed for a DENY BLOCKING client")
	}
	return sub
}

// subscribe is the handler of all commands that begin subscriptions.
func subscribe(c *command.Ctx, k pubsub.Kind, word string) {
	sub := subscriber(c)
	if sub == nil {
		return
	}
	for _, name := range c.Args[1:] {
		c.Bus.Subscribe(sub, k, name)
		c.Sess.Flags |= command.Subscribed
		c.Sess.Track.SetSubscribed(true)
		replySubscription(c, k, word, name)
	}
}

// unsubscribe is the handler of all commands that end subscriptions.
func unsubscribe(c *command.Ctx, k pubsub.Kind, word string) {
	sub := c.Sess.Sub
	switch {
	case sub == nil && len(c.Args) == 1:
		replySubscription(c, k, word, nil)
	case sub == nil:
		for _, name := range c.Args[1:] {
			replySubscription(c, k, word, name)
		}
	case len(c.Args) == 1 && sub.Count(k) == 0:
		replySubscription(c, k, word, nil)
	case len(c.Args) == 1:
		for n := sub.Count(k); n > 0; n-- {
			name := []byte(sub.Name(k, n-1))
			c.Bus.Unsubscribe(sub, k, name)
			replySubscription(c, k, word, name)
		}
	default:
		for _, name := range c.Args[1:] {
			c.Bus.Unsubscribe(sub, k, name)
			replySubscription(c, k, word, name)
		}
	}
	if sub != nil && sub.Total() == 0 {
		c.Sess.Flags &^= command.Subscribed
		c.Sess.Track.SetSubscribed(false)
	}
}

// replySubscription replies that a subscription has begun or ended, with the number of those that are left. name
// is nil if there was no subscription to end.
func replySubscription(c *command.Ctx, k pubsub.Kind, word string, name []byte) {
	s := c.Sess
	w := c.W
	silent := s.Muted() && s.Flags&command.InExec == 0
	switch {
	case silent: // Pushes are sent although replies are off
		w = &resp.Writer{B: s.Pushes, Proto: s.Proto}
	case s.Flags&command.InExec == 0:
		w.Raw(s.TakePushes())
	}
	w.Push(3)
	w.BulkString(word)
	if name == nil {
		w.Null()
	} else {
		w.Bulk(name)
	}
	count := 0
	switch {
	case s.Sub == nil:
	case k == pubsub.Shard:
		count = s.Sub.Count(pubsub.Shard)
	default:
		count = s.Sub.Count(pubsub.Channel) + s.Sub.Count(pubsub.Pattern)
	}
	w.Int(int64(count))
	if silent {
		s.Pushes = w.B
		s.Flags |= command.Pushed
	}
}
