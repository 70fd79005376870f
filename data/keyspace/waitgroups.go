package keyspace

// A stream stays when its new entries have been taken, so its absence cannot end the walk through its queue, as that of a list does. Instead
// the consumers of one consumer group form a waitGroup. When one of them has found nothing, the walk passes over the others, and it ends as
// soon as only such clients are left. So an entry costs two tries for each group, however many consumers wait.

// waitGroup is the clients in one queue of which either the first can be served, or none.
type waitGroup struct {
	name      string
	size      int
	drainedIn uint64 // queue.walks when one of the clients last found nothing
}

// join adds a client to the group with a name, and returns the group; nil for an empty name.
func (q *queue) join(name []byte) *waitGroup {
	if len(name) == 0 {
		return nil
	}
	g := q.groups[string(name)]
	if g == nil {
		if q.groups == nil {
			q.groups = make(map[string]*waitGroup)
		}
		g = &waitGroup{name: string(name)}
		q.groups[g.name] = g
	}
	g.size++
	return g
}

// leave undoes join.
func (q *queue) leave(g *waitGroup) {
	if g == nil {
		return
	}
	g.size--
	if g.size == 0 {
		delete(q.groups, g.name)
	}
}

// Drained says that the client which Next has returned last has found nothing. Next then passes over the others of its group.
func (r *Ready) Drained() {
	if g := r.group; g != nil {
		g.drainedIn = r.q.walks
		r.undecided -= g.size
	}
}
