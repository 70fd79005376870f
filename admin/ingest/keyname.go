package ingest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// name is a key of the cluster: its database there, and its bytes.
type name struct {
	db  int
	key string
}

// String returns the name as the user reads it.
func (n name) String() string {
	if n.db == 0 {
		return n.key
	}
	return fmt.Sprintf("%s (database %d)", n.key, n.db)
}

func compareNames(a, b name) int {
	return cmp.Or(cmp.Compare(a.db, b.db), strings.Compare(a.key, b.key))
}

// namesIn returns the names of keys of one database.
func namesIn(db int, keys []string) []name {
	names := make([]name, len(keys))
	for i, key := range keys {
		names[i] = name{db, key}
	}
	return names
}

// eachDatabase calls f for each database that some of the names are in, with the keys of these names. It stops at an error.
func eachDatabase(names []name, f func(db int, keys []string) error) error {
	keys := map[int][]string{}
	for _, n := range names {
		keys[n.db] = append(keys[n.db], n.key)
	}
	for _, db := range slices.Sorted(maps.Keys(keys)) {
		if err := f(db, keys[db]); err != nil {
			return err
		}
	}
	return nil
}

// Layout says into which database of the cluster the keys of a database go.
type Layout uint8

// The layouts.
const (
	Merged   Layout = iota // the cluster has one database, which gets the keys of all
	Separate               // the cluster has several databases, and each key keeps the number of its database
)

// into returns the database of the cluster that gets the keys of a database of the source.
func (l Layout) into(db int) int {
	if l == Merged {
		return 0
	}
	return db
}
