package proxy

import (
	"slices"

	"kvorum/proxy/order"
	"kvorum/resp"
)

// parts divides the keys of a request among their places. Its memory is reused.
type parts struct {
	list   []part
	of     []uint16 // for each key, its part
	number []uint16 // for 1 + each place, 1 + its part; 0: the place has none of the keys
}

// part is what one place gets of a request.
type part struct {
	place   int
	key     []byte // the first key, borrowed
	keys    int
	request []byte
}

// divide finds the parts of a request whose arguments are keys, each with step-1 further arguments.
func (p *parts) divide(l *layout, args [][]byte, step int) {
	for i := range p.list {
		p.number[p.list[i].place+1] = 0
	}
	p.list, p.of = p.list[:0], p.of[:0]
	if missing := 1 + l.placeCount() - len(p.number); missing > 0 {
		p.number = append(p.number, make([]uint16, missing)...)
	}
	for i := 1; i < len(args); i += step {
		place := l.placeOf(args[i])
		n := p.number[place+1]
		if n == 0 {
			n = p.add(place, args[i])
		}
		p.list[n-1].keys++
		p.of = append(p.of, n-1)
	}
}

// add begins the part of a place and returns the number of parts.
func (p *parts) add(place int, key []byte) uint16 {
	if len(p.list) < cap(p.list) {
		p.list = p.list[:len(p.list)+1] // the new part reuses the memory of an earlier request
	} else {
		p.list = append(p.list, part{})
	}
	n := len(p.list)
	p.number[place+1] = uint16(n)
	p.list[n-1] = part{place: place, key: key, request: p.list[n-1].request[:0]}
	return uint16(n)
}

// reserve gives the request of each part its memory at once. Without this, write would copy a large request several times.
func (p *parts) reserve(args [][]byte, step int) {
	sizes := make([]int, len(p.list))
	for i, n := range p.of {
		sizes[n] += resp.CommandSizeMax(args[1+i*step:][:step])
	}
	for i, size := range sizes {
		p.list[i].request = slices.Grow(p.list[i].request, size+resp.CommandSizeMax(args[:1]))
	}
}

// write makes the requests of the parts. The command is in lower case, as twemproxy sends it.
func (p *parts) write(r *rule, args [][]byte) {
	step := r.step
	for i := range p.list {
		t := &p.list[i]
		t.request = resp.AppendBulk(resp.AppendArrayHead(t.request, 1+t.keys*step+r.tail), []byte(r.spec.Name))
	}
	for i, n := range p.of {
		t := &p.list[n]
		for _, a := range args[1+i*step:][:step] {
			t.request = resp.AppendBulk(t.request, a)
		}
	}
	for _, a := range args[len(args)-r.tail:] {
		for i := range p.list {
			p.list[i].request = resp.AppendBulk(p.list[i].request, a)
		}
	}
}

// partKept is the largest request of a part whose memory is kept.
const partKept = 64 << 10

// split sends loop.request, which is in[from:to], in one part to each place that has keys of it.
func (s *session) split(r *rule, in []byte, from, to int) {
	lp, args := s.loop, s.loop.request.Args
	if (len(args)-1)%r.step != 0 {
		s.say(r.spec.ErrArity())
		return
	}
	p, merge := &lp.parts, r.merge
	p.divide(s.layout, r.withoutTail(args), r.step)
	if wrap := s.layout.options.Dialect.WrapMerge; wrap != nil {
		merge = wrap(merge)
	} else if len(p.list) == 1 {
		p.list[0].key = nil
		s.forward(r, p.list[0].place, in, from, to)
		return
	}
	lp.flush(in)
	if to-from > partKept {
		p.reserve(args, r.step)
	}
	p.write(r, args)
	whole := s.Split(merge, len(p.list))
	whole.Order = append(whole.Order, p.of...)
	for i := range p.list {
		t := &p.list[i]
		s.sendPart(whole, r, t.place, t.request)
		t.key = nil
		if cap(t.request) > partKept {
			t.request = nil
		}
	}
}

// sendPart sends the next part of a request to a place. A request of more than partKept bytes belongs to the connection from now on.
func (s *session) sendPart(whole *order.Split, r *rule, place int, request []byte) {
	k, again, problem := s.connFor(r, place)
	part := order.Request{Bytes: request, Now: s.loop.net.Now, Command: r.id, Again: again}
	switch {
	case k != nil:
		k.ExpectPart(whole, &part)
		k.Count(1, len(request))
		if len(request) > partKept {
			k.Give(request)
		} else {
			k.Coalesce(request)
		}
	case again >= order.IfNotDone:
		whole.SetPartAside(&part, problem)
	default:
		s.loopPool.counts.ForwardErrors++
		whole.AnswerPart(problem)
	}
}
