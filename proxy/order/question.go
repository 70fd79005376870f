package order

// Question is a series of requests whose replies the proxy itself wants.
type Question struct {
	Command uint16 // what a Cutter is told of the requests
	// Reply has all replies, one behind the other; after the end of the connection only the error that ConnQueue.Fail was given.
	Reply  []byte
	Done   bool // Reply is whole
	Lost   bool // the connection has ended before the last reply
	Unsent bool // with Lost: the server has got none of the requests
	Cut    bool // with Lost: the beginning of a reply had arrived
	// Asker is told when Done is set. It must not send anything.
	Asker interface{ Wake() }
	// Grown, if it is not nil, is called when Reply has grown and is not whole yet. It may take bytes out of Reply.
	Grown func(q *Question)
	// Errors, if it is not nil, is told of each reply that is an error, which it borrows.
	Errors interface{ ServerError(reply []byte) }
}

// Ask notes that the next count requests of the connection, of size bytes in all, are those of a question.
func (k *ConnQueue) Ask(q *Question, count, size int, now int64) {
	c := k.calls.take()
	c.left, c.size, c.since, c.question = int32(count), size, now, q
	c.command = q.Command
	k.append(c)
}

// answerQuestion keeps replies, or a part of one.
func (q *Calls) answerQuestion(c *call, b []byte, done bool) {
	question := c.question
	question.Reply = appendLarge(question.Reply, b)
	if done {
		q.put(c)
		question.Done = true
		question.Asker.Wake()
	} else if question.Grown != nil {
		question.Grown(question)
	}
}
