package all_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"kvorum/command/all"
	"kvorum/engine/enginetest"
	"kvorum/internal/seed"
)

// A search with COUNT drops members while it runs. The members that are left must be the first ones
// of the search without COUNT, also among members at the same distance.
func TestCountLeavesTheFirst(t *testing.T) {
	s := enginetest.New(t, all.Families()...)
	r := rand.New(rand.NewPCG(seed.Of(t), 1))
	words := []string{"GEOADD", "g", "0", "0", ""}
	for i := range 6000 {
		words = append(words, fmt.Sprint(r.IntN(40)), fmt.Sprint(r.IntN(40)), fmt.Sprint("place", i))
	}
	s.Do(words...)
	for _, order := range []string{"ASC", "DESC"} {
		search := strings.Fields("GEOSEARCH g FROMLONLAT 10 10 BYRADIUS 9000 km " + order)
		_, want, _ := strings.Cut(s.Do(search...), "\r\n")
		for _, count := range []int{1, 7, 999, 2500, 5999, 6001, 7000} {
			head, reply, _ := strings.Cut(s.Do(append(search, "COUNT", fmt.Sprint(count))...), "\r\n")
			if head != fmt.Sprintf("*%d", min(count, 6001)) || !strings.HasPrefix(want, reply) {
				t.Errorf("%s COUNT %d: %s, not the first ones", order, count, head)
			}
		}
	}
}
