package backup

import (
	"bytes"
	"encoding/binary"
	"io"
	"net/url"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
)

// rdbOfTwoParts returns an RDB file with one long string, and no checksum.
func rdbOfTwoParts() []byte {
	const length = partBytes + 1<<20
	file := binary.BigEndian.AppendUint32([]byte("REDIS0011\x00\x01k\x80"), length)
	return append(append(file, make([]byte, length)...), rdbEnd...)
}

// A base is complete if it has all parts up to the last, so a transfer that fails must store no last part.
func TestBaseIsStoredWholeOrNotAtAll(t *testing.T) {
	file := rdbOfTwoParts()
	closed := &url.Error{Op: "Post", Err: io.EOF} // of a provider of credentials whose service closes the connection
	for name, test := range map[string]struct {
		source   error // ends the transfer in the second part
		store    error // of each Put during the outage
		object   string
		outage   time.Duration
		complete bool
	}{
		"a short outage of the store":      {store: errStoreFails, object: "/00000000", outage: partRetryTimeout / 2, complete: true},
		"a long one at the first part":     {store: errStoreFails, object: "/00000000", outage: partRetryTimeout + 3*retryPauseMax},
		"a long one at the last part":      {store: errStoreFails, object: "-last", outage: partRetryTimeout + 3*retryPauseMax},
		"a long one whose error wraps EOF": {store: closed, object: "/00000000", outage: partRetryTimeout + 3*retryPauseMax},
		"the transfer breaks off":          {source: io.ErrUnexpectedEOF},
	} {
		s := newFaulty()
		a := newArchive(s)
		var data io.Reader = bytes.NewReader(file)
		if test.source != nil {
			data = io.MultiReader(bytes.NewReader(file[:partBytes+1000]), iotest.ErrReader(test.source))
		}
		seal("", nil) // the encoder is shared, so it must not be made in the bubble
		var err error
		synctest.Test(t, func(t *testing.T) {
			end := time.Now().Add(test.outage)
			s.fail = func(_, object string) error {
				if strings.Contains(object, test.object) && time.Now().Before(end) {
					return test.store
				}
				return nil
			}
			err = a.storeBase(t.Context(), at('a', 0), data, "master")
		})
		x := s.index(t)
		stored, known := x.plan(at('a', 0)), a.catalog.plan(at('a', 0))
		if (err == nil) != test.complete || (stored != nil) != test.complete || (known != nil) != test.complete {
			t.Errorf("%s: error %v; complete in the store: %t, for new points: %t", name, err, stored != nil, known != nil)
		}
		if stored != nil && test.complete {
			var have bytes.Buffer
			if err := x.copyBase(t.Context(), stored.base, &have, hiddenStep{}); err != nil || !bytes.Equal(have.Bytes(), file) {
				t.Errorf("%s: the base has %d of %d bytes, or others: %v", name, have.Len(), len(file), err)
			}
		}
	}
}

// A later version may be able to load such a base, so it is kept.
func TestBaseThatCannotBeLoadedIsStoredWithAFlaw(t *testing.T) {
	for name, file := range map[string]string{
		"an unknown type":  "REDIS0011\x63\x01k\x01v" + rdbEnd,
		"a wrong checksum": "REDIS0011\xff12345678",
		"no end":           "REDIS0011\x00\x01k\x01v",
	} {
		s := newFaulty()
		a := newArchive(s)
		if err := a.storeBase(t.Context(), at('a', 0), strings.NewReader(file), "master"); err != nil {
			t.Fatal(name, err)
		}
		if err := a.drain(t.Context()); err != nil {
			t.Fatal(name, err)
		}
		if x := s.index(t); x.plan(at('a', 0)) == nil || x.restorable(at('a', 0)) {
			t.Errorf("%s: stored is %t, restorable is %t", name, x.plan(at('a', 0)) != nil, x.restorable(at('a', 0)))
		}
	}
}
