package backend

import "kvorum/proxy/order"

// query is requests that the proxy sends on its own behalf: no client waits for their replies.
type query struct {
	order.Question
	loop *Loop
	done func(reply []byte)
}

// Query sends count requests on a shared connection of the server. done, unless it is nil, is called later on the event loop with all
// replies, or with nil if the server has not answered. Nothing is sent again.
func (p *Backend) Query(kind Kind, requests []byte, count int, done func(reply []byte)) {
	if k, _ := p.Conn(kind); k != nil {
		k.query(0, requests, count, done)
	} else if done != nil {
		p.Group.Loop.Net.Post(func() { done(nil) })
	}
}

// query does what Backend.Query does on one connection. command is order.Question.Command.
func (k *Conn) query(command uint16, requests []byte, count int, done func(reply []byte)) {
	q := &query{loop: k.Backend.Group.Loop, done: done}
	q.Asker, q.Command = q, command
	k.Send(requests)
	k.Ask(&q.Question, count, len(requests), q.loop.Now())
	k.Count(count, len(requests))
}

// Wake is called when the replies have come, or the connection has ended.
func (q *query) Wake() {
	if q.done == nil {
		return
	}
	reply := q.Reply
	if q.Lost {
		reply = nil
	}
	q.loop.Net.Post(func() { q.done(reply) })
}
