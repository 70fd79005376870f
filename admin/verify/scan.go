package verify

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
)

const (
	passesMax   = 5               // attempts to scan a slot that keeps moving, or whose server keeps being replaced
	settlePause = 2 * time.Second // before the next one, in which the survey learns of the change
)

// errReplaced says that a cursor of SCAN has become useless.
var errReplaced = errors.New("a server was restarted or replaced during each attempt to scan it")

// scanSlots scans a member of a side, or the masters of a cluster. It returns the slots that have left them meanwhile.
func (w *worker) scanSlots(member int) (left slot.Set, err error) {
	cs, todo := w.conns[w.from], w.slots
	for pass := 1; ; pass++ {
		if err := w.retry(cs.refresh); err != nil {
			return todo, err
		}
		replaced := false
		for l, i := cs.layout, 0; i < len(l.servers); i++ {
			wanted := intersect(todo, l.slots[i])
			if wanted.Len() == 0 || l.owners == nil && i != member {
				continue
			}
			scanned, err := w.scanServer(l.servers[i], wanted)
			if errors.Is(err, errReplaced) && pass < passesMax {
				replaced = true
			} else if err != nil {
				return todo, err
			}
			todo = subtract(todo, scanned)
		}
		// Slots that have left a certain server are for another comparison.
		if todo.Len() == 0 || pass == passesMax || cs.server() != "" && !replaced {
			return todo, nil
		}
		w.expectChange()
		if err := w.sleep(settlePause); err != nil {
			return todo, err
		}
		w.Progress.Total.Add(cs.keys() * int64(todo.Len()) / slot.Count)
	}
}

// scanServer scans a server, and then the targets of its open slots. Keys move only that way, so none escapes both scans. It returns the
// slots that are complete.
func (w *worker) scanServer(address string, wanted slot.Set) (scanned slot.Set, err error) {
	cs := w.conns[w.from]
	s := &scan{worker: w, address: address, imports: w.imported}
	if scanned, err = s.run(wanted); err != nil {
		return scanned, err
	}
	for id, slots := range s.migrating {
		open := intersect(scanned, *slots)
		if open.Len() == 0 {
			continue
		}
		if cs.server() != "" {
			w.open.add(id, &open)
			continue
		}
		scanned = subtract(scanned, open)
		if target := cs.layout.addressOf(id); target != "" {
			arrived, err := (&scan{worker: w, address: target, imports: true}).run(open)
			if err != nil && !errors.Is(err, errReplaced) {
				return scanned, err
			}
			scanned.AddAll(&arrived)
		}
	}
	return scanned, nil
}

// scan is one pass over all databases of a server.
type scan struct {
	*worker
	address string
	runID   string   // of the process whose cursors are used
	slots   slot.Set // whose keys are wanted
	all     bool     // slots has them all
	imports bool     // the server need not own them, if it imports them
	tally   Tally

	migrating openSlots // at the end
}

// connect returns the connection to the scanned process.
func (s *scan) connect() (*conn, error) {
	cs := s.conns[s.from]
	if err := cs.refresh(); err != nil {
		return nil, err
	}
	if !s.imports && !slices.Contains(cs.layout.servers, s.address) { // an importing master may have no slot yet
		return nil, errReplaced
	}
	c, err := cs.to(s.address)
	if err != nil {
		return nil, err
	}
	s.runID = cmp.Or(s.runID, c.runID)
	if s.runID != c.runID {
		return nil, errReplaced
	}
	return c, nil
}

// inspect asks the server what it has, and takes the slots that it does not serve out of s.slots.
func (s *scan) inspect() (status nodeinfo.Status, err error) {
	err = s.retry(func() error {
		c, err := s.connect()
		if err != nil {
			return err
		}
		if status, err = c.status(); err != nil {
			return err
		}
		if status.Persistence.Loading {
			return transient{errors.New(s.address + " is loading its data")}
		}
		if !status.Clustered {
			return nil
		}
		view, err := c.slotView()
		if err != nil {
			return err
		}
		served := view.owned
		if s.imports {
			served.AddAll(&view.imported)
		}
		s.slots, s.migrating = intersect(s.slots, served), view.migrating
		return nil
	})
	return status, err
}

// run returns those of the wanted slots that the server has had from beginning to end.
func (s *scan) run(wanted slot.Set) (scanned slot.Set, err error) {
	defer func() {
		if !errors.Is(err, errReplaced) { // the next pass counts these keys again
			s.update(func(r *Result) { r.add(s.tally) })
		}
	}()
	s.slots = wanted
	status, err := s.inspect()
	if err != nil || s.slots.Len() == 0 {
		return scanned, err
	}
	s.all = s.slots.Len() == slot.Count
	for _, db := range slices.Sorted(maps.Keys(status.Databases)) {
		if err := s.database(db); err != nil {
			return scanned, err
		}
	}
	if _, err := s.inspect(); err != nil {
		return scanned, err
	}
	return s.slots, nil
}

func (s *scan) database(db int) error {
	for cursor := "0"; ; {
		count := nearBatchKeys * max(s.conns[0].scale(), s.conns[1].scale())
		if s.Rate > 0 {
			count = int(min(int64(count), max(s.Rate/50, 1)))
		}
		var next string
		var found int
		err := s.retry(func() (err error) {
			next, found, err = s.step(db, cursor, count)
			return err
		})
		if err != nil {
			return err
		}
		if s.Match != "" && next != "0" { // the server has looked at more keys than it has returned
			found = count
		}
		s.Progress.Done.Add(int64(found))
		if err := s.sleep(s.pace(found)); err != nil {
			return err
		}
		if err := s.attendToSuspects(); err != nil {
			return err
		}
		if cursor = next; cursor == "0" {
			return nil
		}
	}
}

// step examines the keys at a cursor. After an error none has been counted as equal.
func (s *scan) step(db int, cursor string, count int) (next string, found int, err error) {
	c, err := s.connect()
	if err != nil {
		return "", 0, err
	}
	if _, err := c.use(db); err != nil {
		return "", 0, err
	}
	next, keys, err := c.Scan(cursor, cmp.Or(s.Match, "*"), count)
	if err != nil {
		return "", 0, err
	}
	found = len(keys)
	if !s.all {
		keys = slices.DeleteFunc(keys, func(key string) bool { return !s.slots.Has(slot.Of([]byte(key))) })
	}
	s.tally.Scanned += int64(len(keys))
	return next, found, s.examine(db, keys, &s.tally)
}
