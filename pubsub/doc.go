// Package pubsub knows who is subscribed to what and hands messages over to the
// event loops of the subscribers.
//
//	Publish ─ one encoding per protocol ─► Inbox of each loop that has subscribers
//	loop ─ Flush ─► deliver: shared bytes to its connections
//
// A message is encoded once for each protocol that a subscriber speaks; from then
// on the bytes are immutable and shared. Subscribers are kept by loop, so that a
// message is one entry in the inbox of a loop, however many subscribers are there.
//
// Who may call what. Publish, the counts and the lists: any goroutine, also one that holds locks of
// shards. Subscribe, Unsubscribe, SetProto, Drop and Inbox.Flush: the goroutine of the subscriber's
// loop. Lock order: shards < Bus < Inbox < the mailbox of a loop, which is locked to wake the loop.
//
//	P1  All subscribers see messages in one order, that of Bus.mu.
//	P2  The members of a topic on a loop change only while nothing waits in the
//	    inbox of that loop, so that an entry may refer to them: a new subscriber
//	    gets no older message, and one that unsubscribes has got every older message.
//	P3  A topic without subscribers does not exist.
//	P4  An inbox holds at most InboxBytesMax bytes besides those that its loop has taken; a subscriber that loses a
//	    message for that reason is reported, so that its connection can be closed.
//
// The package must not block, and knows nothing of connections: Subscriber.Owner means something to
// the caller only.
package pubsub
