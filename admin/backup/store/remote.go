package store

// A store can be in another process, which has its own user and environment. The two talk through a pair of pipes:
//
//	Remote ── call ──► Serve ──► the store
//	       ◄─ answer ─
//
// Calls are numbered and concurrent. Each gets any number of notices, and then one result, also if it is canceled.

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"
)

type operation int

const (
	opPut operation = iota + 1
	opGet
	opList
	opListNumbered
	opDelete
	opCancel // of the call with the same ID
)

type call struct {
	ID       uint64
	Op       operation
	Name     string
	Data     []byte
	Deadline time.Time
}

type answer struct {
	ID     uint64
	Notice string // for the Observer; if it is set, the result is yet to come

	Data  []byte
	Names []string

	Error           string
	Missing, Outage bool // what the error matches
}

// Serve carries out the calls of a Remote, until in ends.
func Serve(s Store, in io.Reader, out io.Writer) error {
	var mu sync.Mutex
	encoder, decoder := gob.NewEncoder(out), gob.NewDecoder(in)
	send := func(a answer) {
		mu.Lock()
		defer mu.Unlock()
		_ = encoder.Encode(a) // if the other process is gone, in ends, too
	}

	all, cancelAll := context.WithCancel(context.Background())
	defer cancelAll()
	var cancels sync.Map // of the running calls, by ID
	for {
		var c call
		switch err := decoder.Decode(&c); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case c.Op == opCancel:
			if cancel, running := cancels.Load(c.ID); running {
				cancel.(context.CancelFunc)()
			}
			continue
		}
		ctx, cancel := context.WithCancel(WithObserver(all, Observer{Notice: func(text string) { send(answer{ID: c.ID, Notice: text}) }}))
		cancels.Store(c.ID, cancel)
		go func() {
			defer cancel()
			defer cancels.Delete(c.ID)
			send(c.carryOut(ctx, s))
		}()
	}
}

func (c call) carryOut(ctx context.Context, s Store) answer {
	if !c.Deadline.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, c.Deadline)
		defer cancel()
	}
	a := answer{ID: c.ID}
	see := func(name string) { a.Names = append(a.Names, name) }
	var err error
	switch c.Op {
	case opPut:
		err = s.Put(ctx, c.Name, c.Data)
	case opGet:
		a.Data, err = s.Get(ctx, c.Name)
	case opList:
		err = s.List(ctx, c.Name, see)
	case opListNumbered:
		err = ListNumbered(ctx, s, c.Name, see)
	case opDelete:
		err = s.Delete(ctx, c.Name)
	default:
		err = fmt.Errorf("unknown operation %d", c.Op)
	}
	if err != nil {
		a.Error, a.Missing, a.Outage = err.Error(), errors.Is(err, ErrMissing), errors.Is(err, ErrOutage)
	}
	return a
}

// Remote is a Store that another process serves.
type Remote struct {
	sending sync.Mutex
	encoder *gob.Encoder

	mu      sync.Mutex
	lastID  uint64
	waiting map[uint64]waiter

	ended  chan struct{} // is closed when no further answer can come
	reason error         // of that
}

type waiter struct {
	observer Observer
	result   chan answer
}

// NewRemote returns the store of a Serve that reads from calls, and writes to answers. When the answers end, whyEnded is called once,
// and all calls fail with its error.
func NewRemote(calls io.Writer, answers io.Reader, whyEnded func() error) *Remote {
	r := &Remote{encoder: gob.NewEncoder(calls), waiting: map[uint64]waiter{}, ended: make(chan struct{})}
	go func() {
		r.receive(gob.NewDecoder(answers))
		r.reason = whyEnded()
		close(r.ended)
	}()
	return r
}

func (r *Remote) receive(decoder *gob.Decoder) {
	for {
		var a answer
		if decoder.Decode(&a) != nil {
			return
		}
		r.mu.Lock()
		w, found := r.waiting[a.ID]
		if a.Notice == "" {
			delete(r.waiting, a.ID)
		}
		r.mu.Unlock()
		switch {
		case found && a.Notice == "":
			w.result <- a
		case w.observer.Notice != nil:
			w.observer.Notice(a.Notice)
		}
	}
}

func (r *Remote) send(c call) {
	r.sending.Lock()
	defer r.sending.Unlock()
	_ = r.encoder.Encode(c) // if the other process is gone, its answers end, too
}

// do makes a call. The other process keeps the deadline, because only it knows what has failed until then.
func (r *Remote) do(ctx context.Context, c call) (answer, error) {
	w := waiter{result: make(chan answer, 1)}
	w.observer, _ = ctx.Value(observerKey{}).(Observer) // without one, nobody is told
	c.Deadline, _ = ctx.Deadline()
	r.mu.Lock()
	r.lastID++
	c.ID = r.lastID
	r.waiting[c.ID] = w
	r.mu.Unlock()

	r.send(c)
	isCanceled := func() bool { return errors.Is(ctx.Err(), context.Canceled) }
	stop := context.AfterFunc(ctx, func() {
		if isCanceled() {
			r.send(call{ID: c.ID, Op: opCancel})
		}
	})
	defer stop()

	select {
	case <-r.ended:
		return answer{}, r.reason
	case a := <-w.result:
		if a.Error != "" && isCanceled() {
			return a, ctx.Err()
		}
		return a, a.err()
	}
}

func (a answer) err() error {
	switch {
	case a.Error == "":
		return nil
	case a.Missing:
		return ErrMissing
	case a.Outage:
		return outage{errors.New(a.Error)}
	}
	return errors.New(a.Error)
}

// Put implements Store.
func (r *Remote) Put(ctx context.Context, name string, data []byte) error {
	_, err := r.do(ctx, call{Op: opPut, Name: name, Data: data})
	return err
}

// Get implements Store.
func (r *Remote) Get(ctx context.Context, name string) ([]byte, error) {
	a, err := r.do(ctx, call{Op: opGet, Name: name})
	return a.Data, err
}

// List implements Store.
func (r *Remote) List(ctx context.Context, dir string, see func(name string)) error {
	return r.list(ctx, opList, dir, see)
}

func (r *Remote) list(ctx context.Context, op operation, dir string, see func(name string)) error {
	a, err := r.do(ctx, call{Op: op, Name: dir})
	for _, name := range a.Names {
		see(name)
	}
	return err
}

// Delete implements Store.
func (r *Remote) Delete(ctx context.Context, name string) error {
	_, err := r.do(ctx, call{Op: opDelete, Name: name})
	return err
}
