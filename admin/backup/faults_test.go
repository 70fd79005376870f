package backup

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// What is deleted, claimed and restored while the store fails, or has objects that cannot be trusted.

const (
	setCommand = "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n"
	setBytes   = int64(len(setCommand))
	startMs    = 1_700_000_000_000
)

// failing returns a store with the same objects in which one request, such as "LIST log/", always fails.
func (s *faulty) failing(request string) *faulty {
	return &faulty{objects: maps.Clone(s.objects), fail: func(verb, name string) error {
		if verb+" "+name == request {
			return errStoreFails
		}
		return nil
	}}
}

// requestsOf returns the different requests that a function makes to a copy of the store.
func (s *faulty) requestsOf(run func(Repository)) []string {
	seen := map[string]bool{}
	run(Repository{&faulty{objects: maps.Clone(s.objects), fail: func(verb, name string) error {
		seen[verb+" "+name] = true
		return nil
	}}})
	return slices.Sorted(maps.Keys(seen))
}

func (s *faulty) add(name, content string) { s.objects[name] = seal(name, []byte(content)) }

func (s *faulty) addBase(p position, ms int64) {
	s.add(part{baseID{p, ms, "w"}, 0, true}.name(), "REDIS0011"+rdbEnd)
}

func (s *faulty) addPoint(ms int64, shards ...shard) {
	name := batchID{ms, ms, "g", "w"}.name()
	s.objects[name] = sealJSON(name, batch{Points: []point{{Time: ms, Shards: shards}}})
}

// standalone returns the repository of a server with a base, and then a write and a recovery point at an interval.
func standalone(points, everyMs int64) *faulty {
	s := newFaulty()
	s.addBase(at('a', 0), startMs)
	for n := range points {
		end, ms := at('a', (n+1)*setBytes), startMs+(n+1)*everyMs
		s.add(segment{id: end.ID, span: span{end.Offset - setBytes, end.Offset}, time: ms}.name(), setCommand)
		s.addPoint(ms, shard{position: end, Slots: allSlots})
	}
	return s
}

func ignoreLog(string, ...any) {}

// Invariant 1: a recovery point is deleted before what it needs.
func TestRetentionBreaksNoPointWhicheverRequestFails(t *testing.T) {
	s := newFaulty()
	w := &world{Rand: rand.New(rand.NewPCG(1, 0)), store: &memory{objects: s.objects}, now: startMs, points: map[string][]position{}}
	w.heads = []position{{w.newID(), 0}}
	w.base(w.heads[0])
	for range 70 {
		w.step()
	}
	prune := func(r Repository) error {
		_, err := r.prune(t.Context(), time.UnixMilli(w.now), ignoreLog)
		return err
	}
	requests := s.requestsOf(func(r Repository) { _ = prune(r) }) // the requests show that it has worked
	for _, dir := range []string{pointsDir, baseDir, logDir} {
		if !slices.ContainsFunc(requests, func(request string) bool { return strings.HasPrefix(request, "DELETE "+dir) }) {
			t.Fatalf("nothing in %s has expired", dir)
		}
	}
	for _, request := range requests {
		broken := s.failing(request)
		if err := prune(Repository{broken}); !errors.Is(err, errStoreFails) {
			t.Errorf("%s: the error is %v", request, err)
		}
		if !strings.HasPrefix(request, "DELETE") && len(broken.objects) != len(s.objects) {
			t.Errorf("%s: objects are deleted after an incomplete listing", request)
		}
		all, left := s.names(pointsDir), broken.names(pointsDir)
		if !slices.Equal(left, all[len(all)-len(left):]) {
			t.Errorf("%s: the points have a hole", request)
		}
		x := broken.index(t)
		for _, name := range left {
			if slices.ContainsFunc(w.points[name], func(p position) bool { return x.plan(p) == nil }) {
				t.Errorf("%s: %s cannot be restored", request, name)
			}
		}
	}
}

// Without its flaw, list would offer points that cannot be restored.
func TestRetentionKeepsTheOldFlawsAndSharedEntriesOfRemainingPoints(t *testing.T) {
	const everyMs, points = hourMs / 2, 20
	s, id := standalone(points, everyMs), at('a', 0).ID
	s.addBase(at('a', 2*setBytes), startMs+2*everyMs)
	now := int64(startMs + points*everyMs)
	shared := func(ms int64) string { return fmt.Sprintf("%s%013d-digest", sharedDir, ms) }
	stays := map[string]bool{
		flaw{id, span{0, setBytes}, startMs + everyMs}.name():                  false, // before the newest base
		flaw{id, span{3 * setBytes, 4 * setBytes}, startMs + 4*everyMs}.name(): true,
		baseID{at('a', 2*setBytes), startMs + 2*everyMs, "w"}.flaw().name():    true,
		shared(startMs):                       false,
		shared(now - hourMs - sharedPeriodMs): true, // of the period in which the oldest point may be
		baseDir + "notes.txt":                 true,
		logDir + id + "/of-a-later-version":   true,
	}
	for name := range stays {
		s.add(name, "")
	}
	if _, err := (Repository{s}).prune(t.Context(), time.UnixMilli(now), ignoreLog); err != nil {
		t.Fatal(err)
	}
	for name, want := range stays {
		if _, have := s.objects[name]; have != want {
			t.Errorf("%s: kept is %t", name, have)
		}
	}
}

func TestSettingsThatCannotBeReadStopRetentionUploadsAndRestores(t *testing.T) {
	laterMagic := []byte("KVB2")
	for name, test := range map[string]struct {
		object string
		data   []byte
		want   error
	}{
		"a later format":             {settingsName, sealJSON(settingsName, settings{Format: 2}), errNewer},
		"a later format of revision": {revisionName(1), sealJSON(revisionName(1), settings{Format: 2}), errNewer},
		"a later kind of object":     {settingsName, slices.Concat(laterMagic, sumOf(settingsName, laterMagic)), errNewer},
		"a damaged revision":         {revisionName(1), []byte(magic), errDamaged}, // it may have a longer period
	} {
		s := standalone(10, hourMs)
		s.objects[test.object] = test.data
		before, a := s.names(""), newArchive(s)
		_, errPrune := a.prune(t.Context(), time.UnixMilli(startMs+10*hourMs), ignoreLog)
		a.addSegment(segment{id: at('b', 0).ID}, nil)
		errUpload := a.drain(t.Context())
		_, errOpen := a.open(t.Context(), noProgress)
		if !errors.Is(errPrune, test.want) || !errors.Is(errUpload, test.want) || !errors.Is(errOpen, test.want) {
			t.Errorf("%s: retention: %v; upload: %v; restore: %v", name, errPrune, errUpload, errOpen)
		}
		if !slices.Equal(s.names(""), before) {
			t.Errorf("%s: the repository has changed", name)
		}
	}
}

// Invariant 1: a recovery point is stored after what it needs. The metric, which servers are told too, names only a stored point.
func TestNoPointIsClaimedBeforeItIsStored(t *testing.T) {
	const points = 3
	queue := func(r Repository) *archive {
		a := newArchive(r.Store)
		a.note(part{baseID{at('a', 0), startMs, "w"}, 0, true}.name())
		for n := range int64(points) {
			end := at('a', (n+1)*setBytes)
			a.addPoint(point{Time: startMs + n, Shards: []shard{{position: end}}})
			a.addSegment(segment{id: end.ID, span: span{n * setBytes, end.Offset}, time: startMs + n}, []byte(setCommand))
			a.commit()
		}
		return a
	}
	s := standalone(0, 0)
	for _, request := range s.requestsOf(func(r Repository) { _ = queue(r).drain(t.Context()) }) { // its result is checked below
		broken := s.failing(request)
		a := queue(Repository{broken})
		if err := a.drain(t.Context()); !errors.Is(err, errStoreFails) {
			t.Errorf("%s: the error is %v", request, err)
		}
		x, newest := broken.index(t), int64(0)
		for n, b := range x.batches {
			newest = b.last
			if b.last != startMs+int64(n) || x.plan(at('a', int64(n+1)*setBytes)) == nil {
				t.Errorf("%s: %s is stored too early", request, b.name())
			}
		}
		if claimed := a.stats.NewestPointMs.Load(); claimed != newest {
			t.Errorf("%s: the newest point is said to be of %d, and is of %d", request, claimed, newest)
		}

		broken.fail = nil
		if err := a.drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		if v, err := a.Verify(t.Context(), noProgress); err != nil || v.Points != points || v.Problems != nil {
			t.Errorf("%s: after the outage: %+v, %v", request, v, err)
		}
	}
}

// Only the names of the batches say which times have points.
func TestPointsOfOneUploadAreFoundAcrossAGapAndAClockStep(t *testing.T) {
	s, times := standalone(0, 0), []int64{startMs + 1000, startMs + 61_000, startMs - 60_000}
	a := newArchive(s)
	a.catalog = s.index(t).catalog
	for _, ms := range times {
		a.addPoint(point{Time: ms, Shards: []shard{{position: at('a', 0)}}})
	}
	a.addSegment(segment{id: at('a', 0).ID, time: slices.Max(times)}, nil)
	a.commit()
	if err := a.drain(t.Context()); err != nil {
		t.Fatal(err)
	}
	x := s.index(t)
	for _, ms := range times {
		if p, _, err := x.choose(t.Context(), When{At: time.UnixMilli(ms)}, false); err != nil || p.Time != ms {
			t.Errorf("--at %d: the point of %d, %v", ms, p.Time, err)
		}
	}
	if windows := x.windows(); len(windows) != len(times) {
		t.Errorf("the windows hide a gap: %v", windows)
	}
}

func TestVerifyDoesNotPassWhicheverRequestFails(t *testing.T) {
	s := standalone(4, 1000)
	for _, request := range s.requestsOf(func(r Repository) {
		if v, err := r.Verify(t.Context(), noProgress); err != nil || v.Problems != nil || v.Points != 4 {
			t.Fatalf("without a failure: %+v, %v", v, err)
		}
	}) {
		if v, err := (Repository{s.failing(request)}).Verify(t.Context(), noProgress); err == nil && v.Problems == nil {
			t.Errorf("%s: %+v", request, v)
		}
	}
}

// The newest point of a partial listing would silently lack writes.
func TestNoOlderPointIsChosenWhicheverRequestFails(t *testing.T) {
	s := standalone(4, 1000)
	choose := func(r Repository) (p point, err error) {
		x, err := r.open(t.Context(), noProgress)
		if err == nil {
			p, _, err = x.choose(t.Context(), When{}, false)
		}
		return p, err
	}
	for _, request := range s.requestsOf(func(r Repository) {
		if p, err := choose(r); err != nil || p.Time != startMs+4000 {
			t.Fatalf("without a failure: %+v, %v", p, err)
		}
	}) {
		if p, err := choose(Repository{s.failing(request)}); !errors.Is(err, errStoreFails) {
			t.Errorf("%s: %+v, %v", request, p, err)
		}
	}
}

// Invariant 3: a restore reproduces its point or fails. The checksums of these objects are right.
func TestStreamThatIsNoSeriesOfCommandsIsNotReplayed(t *testing.T) {
	base := filepath.Join(t.TempDir(), "base.rdb")
	if err := os.WriteFile(base, []byte("REDIS0011"+rdbEnd), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]struct {
		content string
		point   int64
		ok      bool
	}{
		"two commands":                     {setCommand + setCommand, 2 * setBytes, true},
		"the point is inside of a command": {setCommand + setCommand, 2*setBytes - 3, false},
		"shorter than its name says":       {setCommand, 2 * setBytes, false},
		"a protocol error":                 {setCommand + strings.Replace(setCommand, "$1", "$x", 1), 2 * setBytes, false},
		"an inline command":                {setCommand + fmt.Sprintf("%-*s\r\n", len(setCommand)-2, "FLUSHALL"), 2 * setBytes, false},
	} {
		s, end := standalone(0, 0), at('a', test.point)
		object := segment{id: end.ID, span: span{0, 2 * setBytes}, time: startMs}.name()
		s.add(object, test.content)
		x := s.index(t)
		err := x.copyStream(t.Context(), base, x.slices(x.plan(end).pieces), io.Discard, hiddenStep{})
		if (err == nil) != test.ok || err != nil && !strings.Contains(err.Error(), object) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Each of two shards has a point at offset 10, and a FLUSHALL at offset 20. The writes in between may be restored only if they are all
// stored, and the next point shows that no slot has moved: otherwise they could bring a key twice, or not at all.
func TestWritesJustBeforeAFlushNeedTheirStreamAndUnmovedSlots(t *testing.T) {
	const refused, lastPoint, justBefore = 0, 10, 20
	shards := func(offset int64, split int, imports ranges) []shard {
		return []shard{
			{Node: "a", position: at('a', offset), Slots: ranges{{0, split}}},
			{Node: "b", position: at('b', offset), Slots: ranges{{split + 1, 16383}}, Imports: imports},
		}
	}
	steady, moved, migrating := shards(30, 99, nil), shards(30, 98, nil), shards(30, 99, ranges{{99, 99}})
	for name, test := range map[string]struct {
		flushAfterMs int64
		next         []shard
		lost         string // the beginning of the name of an object
		want         int64
	}{
		"no slot has moved":          {1000, steady, "", justBefore},
		"a slot has moved":           {1000, moved, "", lastPoint},
		"a slot migrates":            {1000, migrating, "", lastPoint},
		"no later point":             {1000, nil, "", lastPoint},
		"in a gap, no slot moved":    {60_000, steady, "", justBefore},
		"in a gap, a slot has moved": {60_000, moved, "", refused},
		"in a gap, no later point":   {60_000, nil, "", refused},
		"a segment is missing":       {1000, steady, fmt.Sprintf("%s%s/%019d", logDir, at('b', 0).ID, lastPoint), refused},
		"the settings are missing":   {1000, steady, settingsName, refused},
	} {
		s, flushMs := newFaulty(), startMs+test.flushAfterMs
		s.addPoint(startMs, shards(lastPoint, 99, nil)...)
		for _, digit := range "ab" {
			base := at(digit, lastPoint)
			s.addBase(base, startMs)
			s.add(segment{id: base.ID, span: span{lastPoint, justBefore}, time: flushMs - 1}.name(), "")
			s.add(segment{id: base.ID, span: span{justBefore, 30}, time: flushMs, flush: "flushall"}.name(), "")
		}
		if test.next != nil {
			s.addPoint(flushMs+1000, test.next...)
		}
		if test.lost != "" {
			delete(s.objects, s.names(test.lost)[0])
		}
		x, err := Repository{s}.open(t.Context(), noProgress)
		if err != nil {
			t.Fatal(err)
		}
		p, about, err := x.choose(t.Context(), When{BeforeFlush: true}, false)
		switch {
		case (err != nil) != (test.want == refused):
			t.Errorf("%s: %s, %v", name, about, err)
		case err == nil && (len(p.Shards) != 2 || p.Shards[0].Offset != test.want || p.Shards[1].Offset != test.want):
			t.Errorf("%s: %+v, want the offset %d", name, p.Shards, test.want)
		case test.want == lastPoint && !strings.Contains(about, "left out"):
			t.Errorf("%s: the user is not told of the missing writes: %s", name, about)
		}
	}
}
