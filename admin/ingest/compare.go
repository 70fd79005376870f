package ingest

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"kvorum/admin/compare"
)

// difference is a key that is not the same in the source and in the cluster.
type difference struct {
	key  name
	what string
}

// eyes are connections by which keys are compared: one to the source and one to each master.
type eyes struct {
	src *reader
	to  map[*sink]*reader
}

// readers returns the connections of the part, for the time when it copies nothing.
func (p *part) readers() *eyes {
	e := &eyes{src: p.src.conn, to: map[*sink]*reader{}}
	for _, k := range p.sinks {
		e.to[k] = k.to
	}
	return e
}

// open opens connections of the same kind.
func (p *part) open() (*eyes, error) {
	src, err := p.src.server.dial()
	if err != nil {
		return nil, err
	}
	e := &eyes{src: src, to: map[*sink]*reader{}}
	for i, k := range p.sinks {
		to, err := p.Masters[i].dial()
		if err != nil {
			e.close()
			return nil, err
		}
		e.to[k] = to
	}
	return e, nil
}

func (e *eyes) close() {
	e.src.Close()
	for _, r := range e.to {
		r.Close()
	}
}

// comparers is how many batches of keys of a source are compared at the same time.
const comparers = 2

// compare compares all keys, and notes those that may differ. Meanwhile the keys that are written are copied.
func (j *Job) compare() error {
	if err := j.showProgress("compared"); err != nil {
		return err
	}
	defer j.shown.end()
	return j.each(func(p *part) error {
		began := time.Now()
		found, err := p.compareAll()
		if err != nil {
			return err
		}
		if p.src.scans() {
			p.src.compared = began
		}
		for range turnsBeforePauseMax {
			p.src.differing(found)
			written, err := p.src.take()
			if err == nil {
				err = p.again(written)
			}
			if err != nil {
				return err
			}
			differ, err := p.compareKeys(p.readers(), found)
			if err != nil {
				return err
			}
			found = found[:0]
			for _, d := range differ {
				found = append(found, d.key)
			}
			if len(written) <= fewKeys && len(found) <= fewKeys {
				break
			}
		}
		p.suspects = found
		return nil
	})
}

// compareAll compares all keys of the source, and returns those that differ.
func (p *part) compareAll() (differ []name, err error) {
	batches, ended := make(chan []name, comparers), make(chan error, comparers)
	var mu sync.Mutex // guards differ
	for range comparers {
		go func() {
			ended <- p.compareBatches(batches, func(found []difference) {
				mu.Lock()
				defer mu.Unlock()
				for _, d := range found {
					differ = append(differ, d.key)
				}
			})
		}()
	}
	running := comparers
	for _, db := range p.src.databases() {
		if err = p.src.conn.use(db); err == nil {
			err = p.src.conn.scan(func(keys []string) error {
				select {
				case batches <- namesIn(p.Layout.into(db), keys):
					return nil
				case err := <-ended: // an error: there is more to compare
					running--
					return err
				}
			})
		}
		if err != nil {
			break
		}
	}
	close(batches)
	for range running {
		err = errors.Join(err, <-ended)
	}
	return differ, err
}

// compareBatches compares batches of keys until there are no more, and tells what differs.
func (p *part) compareBatches(batches <-chan []name, report func([]difference)) error {
	e, err := p.open()
	if err != nil {
		return err
	}
	defer e.close()
	for keys := range batches {
		found, err := p.compareKeys(e, keys)
		if err != nil {
			return err
		}
		report(found)
		p.shown.done.Add(int64(len(keys)))
	}
	return nil
}

// compareKeys returns the keys that differ between the source and the cluster.
func (p *part) compareKeys(e *eyes, names []name) (differ []difference, err error) {
	err = eachDatabase(names, func(db int, keys []string) error {
		found, err := p.compareIn(e, db, keys)
		differ = append(differ, found...)
		return err
	})
	return differ, err
}

// compareIn is compareKeys for keys of one database of the cluster. It changes keys.
func (p *part) compareIn(e *eyes, db int, keys []string) (differ []difference, err error) {
	for _, r := range e.to {
		if err := r.use(db); err != nil {
			return nil, err
		}
	}
	keys = slices.DeleteFunc(keys, func(k string) bool { return !p.wants([]byte(k)) })
	portions, err := p.src.portions(e.src, db, keys, scanKeys)
	if err != nil {
		return nil, err
	}
	for some := range portions {
		parts := map[*reader][]string{}
		for _, k := range some {
			to := e.to[p.ownerOf([]byte(k))]
			parts[to] = append(parts[to], k)
		}
		var mu sync.Mutex
		found := map[*reader][]dumped{}
		var wg sync.WaitGroup
		var failed []error
		read := func(r *reader, dump func() ([]dumped, error)) {
			wg.Go(func() {
				list, err := dump()
				mu.Lock()
				defer mu.Unlock()
				found[r] = list
				failed = append(failed, err)
			})
		}
		read(e.src, func() ([]dumped, error) { return p.src.dump(e.src, db, some) })
		for r := range maps.Keys(parts) {
			read(r, func() ([]dumped, error) { return r.dump(parts[r]) })
		}
		wg.Wait()
		if err := errors.Join(failed...); err != nil {
			return nil, err
		}
		at := map[*reader]int{} // keys of each master that have been compared
		var unsure []pair       // keys whose bytes differ, and perhaps only their encoding
		for i, k := range some {
			to := e.to[p.ownerOf([]byte(k))]
			theirs, ours := &found[e.src][i], &found[to][at[to]]
			at[to]++
			what := ""
			switch {
			case theirs.value == nil && ours.value == nil, theirs.value == nil && !p.mayReplace(name{db, k}):
			case theirs.value == nil || ours.value == nil:
				if !theirs.expires() && !ours.expires() { // else only one of the servers has noticed that the key has expired
					what = map[bool]string{true: "only the cluster has it", false: "only the source has it"}[theirs.value == nil]
				}
			case !theirs.expiry().Same(ours.expiry(), 0):
				what = fmt.Sprintf("it expires at %s in the source, at %s in the cluster", expiryText(theirs.expiresAt), expiryText(ours.expiresAt))
			case !e.src.comparer.Same(theirs.value, ours.value):
				unsure = append(unsure, pair{k, theirs.db, to})
			}
			if what != "" {
				differ = append(differ, difference{name{db, k}, what})
			}
		}
		spoiled, err := p.compareContents(e.src, unsure)
		if err != nil {
			return nil, err
		}
		differ = append(differ, spoiled...)
	}
	return differ, nil
}

// pair is a key that a database of the source and a master have.
type pair struct {
	key string
	db  int
	to  *reader
}

// compareContents returns the keys whose values differ. It reads the values as clients do.
func (p *part) compareContents(src *reader, pairs []pair) (differ []difference, err error) {
	// Each group is read with one exchange from both sides.
	type group struct {
		db int
		to *reader
	}
	groups := map[group][]string{}
	for _, one := range pairs {
		g := group{one.db, one.to}
		groups[g] = append(groups[g], one.key)
	}
	for g, keys := range groups {
		if err := src.use(g.db); err != nil {
			return nil, err
		}
		theirs, err := src.contents(keys)
		if err != nil {
			return nil, err
		}
		ours, err := g.to.contents(keys)
		if err != nil {
			return nil, err
		}
		for i := range keys {
			// The TTLs have been compared. The dump is all that can be compared of an unknown type.
			ours[i].Expiry = theirs[i].Expiry
			if compare.States(&theirs[i], &ours[i], 0) != compare.Equal || theirs[i].Opaque {
				differ = append(differ, difference{name{p.Layout.into(g.db), keys[i]}, "the values differ"})
			}
		}
	}
	return differ, nil
}

func expiryText(expiresAt int64) string {
	if expiresAt < 0 {
		return "no time"
	}
	return time.UnixMilli(expiresAt).UTC().Format("2006-01-02 15:04:05.000 UTC")
}
