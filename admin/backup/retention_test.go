package backup

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/admin/backup/store"
)

// memory is a store.Store that calls deleted after each deletion.
type memory struct {
	mu      sync.Mutex
	objects map[string][]byte
	deleted func(name string)
}

func (m *memory) Put(_ context.Context, name string, data []byte) error {
	m.objects[name] = data
	return nil
}

func (m *memory) Get(_ context.Context, name string) ([]byte, error) {
	if data, ok := m.objects[name]; ok {
		return data, nil
	}
	return nil, store.ErrMissing
}

func (m *memory) List(_ context.Context, dir string, see func(string)) error {
	for name := range m.objects {
		if strings.HasPrefix(name, dir) {
			see(name)
		}
	}
	return nil
}

func (m *memory) Delete(_ context.Context, name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.objects, name)
	m.deleted(name)
	return nil
}

// world writes the names that Run would write for some shards, through failovers, gaps and idle times.
type world struct {
	*rand.Rand
	store  *memory
	now    int64
	heads  []position
	points map[string][]position // by the name of their batch
}

func (w *world) newID() string { return fmt.Sprintf("%040x", w.Uint64()) }

func (w *world) base(at position) {
	id := baseID{at, w.now, "w"}
	w.store.objects[part{id, 0, false}.name()], w.store.objects[part{id, 1, true}.name()] = nil, nil
}

func (w *world) step() {
	w.now += 60_000 * w.Int64N(4)
	w.now++
	for i, head := range w.heads {
		parent := ""
		switch w.IntN(20) {
		case 0: // a gap, with or without a restart
			head.Offset += 1000
			if w.IntN(2) == 0 {
				head = position{w.newID(), 0}
			}
			w.base(head)
		case 1, 2: // a failover, which may lose writes
			c := newCatalog()
			for name := range w.store.objects {
				c.add(name)
			}
			if fork, ok := c.reach(position{head.ID, head.Offset - w.Int64N(2)*w.Int64N(300)}); ok {
				head, parent = position{w.newID(), fork.Offset}, head.ID
			}
		case 3, 4:
			w.base(head)
		}
		end := head.Offset + w.Int64N(2)*w.Int64N(100)
		w.store.objects[segment{head.ID, span{head.Offset, end}, w.now, parent, ""}.name()] = nil
		name := batchID{w.now, w.now, "g", "w"}.name()
		w.store.objects[name], w.heads[i] = nil, position{head.ID, end}
		w.points[name] = append(w.points[name], head, w.heads[i])
	}
}

func TestRetentionKeepsWhatThePointsNeed(t *testing.T) {
	ctx := context.Background()
	for seed := range uint64(20) {
		const keepMs = 30 * 60_000
		m := &memory{objects: map[string][]byte{settingsName: sealJSON(settingsName, settings{Format: formatVersion, retention: retention{KeepMs: keepMs}})}}
		w := &world{Rand: rand.New(rand.NewPCG(seed, 0)), store: m, now: 1_800_000_000_000, points: map[string][]position{}}
		w.heads = []position{{w.newID(), 0}, {w.newID(), 500}}
		w.base(w.heads[0])
		w.base(w.heads[1])
		m.deleted = func(name string) {
			if b, ok := parseBatch(name); ok && b.last >= w.now-keepMs {
				t.Fatalf("seed %d: %s is deleted at %d", seed, name, w.now)
			}
		}
		repo, log := Repository{m}, ""
		logf := func(format string, args ...any) { log += fmt.Sprintf(format, args...) }
		for n := range 300 {
			w.step()
			if n%7 != 0 {
				continue
			}
			if _, err := repo.prune(ctx, time.UnixMilli(w.now), logf); err != nil {
				t.Fatal(err)
			}
			x, _ := repo.index(ctx, noProgress)
			for _, b := range x.batches {
				for _, at := range w.points[b.name()] {
					if x.plan(at) == nil {
						t.Fatalf("seed %d, step %d: %s of %s cannot be restored", seed, n, at, b.name())
					}
				}
			}
		}
		if len(m.objects) > 400 {
			t.Errorf("seed %d: %d objects are left", seed, len(m.objects))
		}
		if !strings.Contains(log, "deleting the recovery points from") || !strings.Contains(log, "bases from") {
			t.Errorf("seed %d: the log has %q", seed, log)
		}
		// An outage deletes nothing of the last period.
		if _, err := repo.prune(ctx, time.UnixMilli(w.now).Add(1000*time.Hour), logf); err != nil {
			t.Fatal(err)
		}
		if x, _ := repo.index(ctx, noProgress); x.batches[0].last < w.now-keepMs || x.plan(w.heads[0]) == nil || x.plan(w.heads[1]) == nil {
			t.Errorf("seed %d: the last period is not what is left: %v", seed, x.batches)
		}
	}
}

func TestLastPointBeforeAGapStaysForAFullPeriod(t *testing.T) {
	const keep, lost, back = 48, 100, 172
	for now := int64(back); now < back+2*keep; now++ {
		batches := []batchID{{first: 0, last: lost}, {first: back, last: now}}
		if kept := cutoff(batches, now, keep) <= lost; kept != (now <= back+keep) {
			t.Errorf("at %d the point is kept: %t", now, kept)
		}
	}
}

func TestMuchShorterRetentionWaits(t *testing.T) {
	const day = 24 * 3_600_000
	old := retention{KeepMs: 14 * day}
	mistake := old.change(360_000, 0, false)
	for name, c := range map[string]struct {
		have retention
		want int64
	}{
		"before its time":       {mistake.at(3*day - 1), 14 * day},
		"after restarts":        {mistake.change(360_000, day, false).change(0, 2*day, false).at(3 * day), 360_000},
		"corrected":             {mistake.change(180*day, day, false).at(9 * day), 180 * day},
		"confirmed":             {mistake.change(360_000, 1, true), 360_000},
		"only a little shorter": {old.change(7*day, 0, false), 7 * day},
	} {
		if c.have.KeepMs != c.want {
			t.Errorf("%s: %+v", name, c.have)
		}
	}
}
