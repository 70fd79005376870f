//go:build !portable

package netloop

import "testing"

// testLoad is a load on a loop: requests in a slice without pauses and with them.
type testLoad struct {
	clients       int
	without, with uint64
}

// slices gives p n slices of a load, with a little noise, and returns in how many of them it
// paused.
func (load testLoad) slices(p *pauser, n int) int {
	paused := 0
	for i := range n {
		requests := load.without
		if p.on {
			requests = load.with
			paused++
		}
		p.clients = 1<<load.clients - 1
		p.endSlice(p.began+yieldNs, p.reads+requests+uint64(i*i%7))
	}
	return paused
}

func TestPausesOnlyWhereClientsGain(t *testing.T) {
	const n = 2000 // slices: eight seconds
	for _, test := range []struct {
		name     string
		load     testLoad
		min, max int
	}{
		{"clients gain", testLoad{50, 200, 230}, n * 9 / 10, n},
		{"no difference", testLoad{50, 200, 200}, 0, n / 10},
		{"clients lose", testLoad{50, 200, 150}, 0, n / 10},
		{"clients lose so much that few requests are left", testLoad{50, 100, 50}, 0, n / 10},
		{"few clients", testLoad{pauseClients - 1, 200, 230}, 0, 0},
		{"few requests", testLoad{50, 40, 60}, 0, 0},
	} {
		if paused := test.load.slices(&pauser{}, n); paused < test.min || paused > test.max {
			t.Errorf("%s: pauses in %d of %d slices, want %d to %d", test.name, paused, n, test.min, test.max)
		}
	}
}

func TestPausesEndWithTheLoad(t *testing.T) {
	p := &pauser{}
	for range 2 {
		testLoad{50, 200, 230}.slices(p, 100)
		if !p.on {
			t.Fatal("no pauses, although the clients gain")
		}
		(testLoad{1, 100, 50}).slices(p, 2)
		if p.on {
			t.Fatal("the loop still pauses for one client")
		}
	}
}

// A load at a fixed rate has quiet moments. A trial must not begin anew after each of them, as the
// clients wait longer during trials.
func TestQuietMomentsStartNoTrials(t *testing.T) {
	const all = 2000 // slices: eight seconds
	for _, n := range []int{10, 100} {
		p, paused := &pauser{}, 0
		for range all / n {
			paused += testLoad{50, 200, 200}.slices(p, n)
			testLoad{1, 1, 1}.slices(p, 3)
		}
		if paused > all/50 {
			t.Errorf("a quiet moment every %d slices: pauses in %d of %d slices, want at most %d", n, paused, all, all/50)
		}
	}
}
