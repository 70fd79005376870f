package slotmove

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"kvorum/client"
	"kvorum/rules/cluster/bus"
	rules "kvorum/rules/slotmove"
)

// Both sides of CLUSTER MIGRATION IMPORT: see rules/slotmove/request.go.

// exportPollInterval is the time between two checks whether the target has accepted a move that it has asked for.
const exportPollInterval = 2 * time.Millisecond

// Import implements command.MoveHost.
func (m *Mover) Import(r rules.Request) (name bus.ID, err error) {
	l, err := m.dial(context.Background(), r.Source, nil)
	if err != nil {
		return name, fmt.Errorf("cannot ask node %s for its slots: %w", r.Source, err)
	}
	defer l.close()
	name = newName()
	answer, err := l.status(r.Export(name, m.self())...)
	switch {
	case err == nil && answer == rules.Started:
		m.copyFunctions(l, r.Source)
		return name, nil
	case err != nil && !client.IsReply(err):
		m.CancelNamed(name.String())
		return name, fmt.Errorf("no answer from the source node %s: %w", r.Source, err)
	case err != nil:
		answer = strings.TrimPrefix(err.Error(), "-")
	}
	if reason, found := strings.CutPrefix(answer, rules.Refused); found {
		return name, fmt.Errorf("the source node %s cannot migrate the slots: %s", r.Source, reason)
	}
	return name, fmt.Errorf("the source node %s cannot take part: it is not kvorum, or denies the request (%s). %s",
		r.Source, answer, rules.KeyByKey)
}

// copyFunctions loads the function libraries of an import's source, as Redis does. If this node has one of them, it loads none.
func (m *Mover) copyFunctions(l *targetConn, source bus.ID) {
	const footerSize = 10 // of a payload: its version and checksum
	payload, err := l.status("FUNCTION", "DUMP")
	if err == nil && len(payload) > footerSize {
		reply, _ := m.cleaner.ask(0, []byte("FUNCTION"), []byte("RESTORE"), []byte(payload), []byte("APPEND"))
		if refusal, refused := strings.CutPrefix(string(reply), "-"); refused {
			err = errors.New(strings.TrimSpace(refusal))
		}
	}
	if err != nil {
		m.Log.Warningf("The function libraries of node %s are not imported with its slots: %v", source, err)
	}
}

// Export implements command.MoveHost.
func (m *Mover) Export(name bus.ID, o rules.Order) (await func() error) {
	self := m.self()
	var job *rules.Job
	m.change(func(r *rules.Machine) {
		r.Begin(name, self, o)
		job = r.Jobs()[slices.IndexFunc(r.Jobs(), func(j *rules.Job) bool { return j.Name == name })]
	})
	return func() error { return m.awaitAccepted(job) }
}

// awaitAccepted returns when the target has accepted a move from this node, or why it has not. It gives the move up before the
// target stops waiting for the answer.
func (m *Mover) awaitAccepted(job *rules.Job) error {
	until := time.Now().Add(time.Duration(m.TimeoutMs()) * time.Millisecond / 2)
	for ; ; time.Sleep(exportPollInterval) {
		m.mu.Lock()
		state, message := job.State, job.Message
		m.mu.Unlock()
		switch {
		case state == rules.Failed:
			return errors.New(message)
		case state == rules.Cancelled:
			return errors.New("the migration was cancelled before it began")
		case state > rules.ReadingEstablish:
			return nil
		case m.ended():
			return errors.New("the server is shutting down")
		case time.Now().After(until) && m.CancelNamed(job.Name.String()) > 0:
			return errors.New("the migration has not begun within half of repl-timeout")
		}
	}
}

// CancelNamed implements command.MoveHost.
func (m *Mover) CancelNamed(name string) int {
	return m.cancel(func(j *rules.Job) bool { return j.Name.String() == name })
}

// CancelAll implements command.MoveHost.
func (m *Mover) CancelAll() int { return m.cancel(func(*rules.Job) bool { return true }) }

func (m *Mover) cancel(match func(*rules.Job) bool) (count int) {
	m.change(func(r *rules.Machine) { count = r.CancelJobs(match) })
	return count
}

// AwaitReplicas implements command.MoveHost.
func (m *Mover) AwaitReplicas(timeoutMs int64) bool {
	const forEverMs = 1 << 40 // fits into a Duration
	if timeoutMs == 0 || timeoutMs > forEverMs {
		timeoutMs = forEverMs
	}
	return m.Replicated(time.Duration(timeoutMs) * time.Millisecond)
}
