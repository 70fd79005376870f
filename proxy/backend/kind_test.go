package backend

import (
	"reflect"
	"testing"
	"unique"
)

// Connections of different kinds must never be taken for each other: a client would get another user's permissions or database.
func TestKindsOfLinksDifferByEachField(t *testing.T) {
	kinds := []Kind{{}, {Login: &Login{}}, {Name: unique.Make("a")}, {DB: 1}, {Proto: 3}, {Use: Heavy}, {NoTouch: true}, {Replica: true}}
	if fields := reflect.TypeFor[Kind]().NumField(); len(kinds) != 1+fields {
		t.Fatalf("Kind has %d fields: add the new one to equals and to this test", fields)
	}
	for i := range kinds {
		for j := range kinds {
			if kinds[i].equals(&kinds[j]) != (i == j) {
				t.Errorf("equals is wrong for %+v and %+v", kinds[i], kinds[j])
			}
		}
	}
}
