package persist

import (
	"encoding/binary"
	"fmt"
	"math"
	"testing"

	"kvorum/data/ds/table"
	"kvorum/data/keyspace"
)

// The number of keys that a file announces is a hint: a wrong one costs neither keys nor memory.
func TestAnnouncedNumberOfKeysMayBeWrong(t *testing.T) {
	const keys = 30_000
	items := []string{""}
	for i := range keys {
		items = append(items, "\x00"+rdbText(fmt.Sprint("key:", i))+rdbText(fmt.Sprintf("%0200d", i)))
	}
	for _, announced := range []uint64{0, keys * 2 / 3, keys, 10 * keys, math.MaxUint64} {
		items[0] = string(binary.BigEndian.AppendUint64([]byte("\xfb\x81"), announced)) + "\x00"
		v, _, _, err := loadDamaged(t, rdbFileOf(items...), false)
		if err != nil {
			t.Fatalf("%d announced: %v", announced, err)
		}
		db := v.ks.DB(0)
		for i := range keys {
			if !db.Find(v.ks.Key(fmt.Append(nil, "key:", i))).OK() {
				t.Fatalf("%d announced: key %d is missing", announced, i)
			}
		}
		if slots, _ := db.TableSlots(); slots > 4*keys+keyspace.ShardCount*table.SlotCount {
			t.Errorf("%d announced: the tables have %d slots for %d keys", announced, slots, keys)
		}
	}
}
