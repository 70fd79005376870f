package nodetable

import "testing"

func TestNodeThatWasResetIsNotRelatedToItsFormerCluster(t *testing.T) {
	const cluster = "a h:1 myself,master - 0 0 1 connected 0-16383\nb h:2 slave a 0 0 1 connected\n"
	for text, want := range map[string]bool{
		cluster: true,
		"a h:1 myself,master - 0 0 1 connected 0-16383\n":                                true,
		"a h:1 slave b 0 0 2 connected\nb h:2 myself,master - 0 0 2 connected 0-16383\n": true,
		"a h:1 myself,master - 0 0 1 connected\n":                                        false,
		"b h:2 myself,master - 0 0 1 connected 0-16383\n":                                false,
		"b h:2 myself,slave x 0 0 1 connected\nx h:3 master - 0 0 1 connected 0-16383\n": false,
	} {
		a, errA := Parse(cluster)
		b, errB := Parse(text)
		if errA != nil || errB != nil || Related(a, b) != want || Related(b, a) != want {
			t.Errorf("%s: want %v (%v, %v)", text, want, errA, errB)
		}
	}
}
