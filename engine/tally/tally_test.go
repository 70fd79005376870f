//kvorum:also race memdebug

package tally

import (
	"testing"

	"kvorum/base/hist"
)

func TestReportsVisitOnlyUsedCommands(t *testing.T) {
	const commands, every = 400, 20
	r := NewRegister(commands)
	var workers [2]Worker
	for i := range workers {
		w := &workers[i]
		w.Init(commands)
		r.Add(w)
		for id := 0; id < commands; id += every {
			w.PerCommand[id].Calls++
			w.PerCommand[id].Record(int64(id))
		}
	}
	r.Retire(&workers[0])

	used, stops, visits := r.UsedCommands(), 0, 0
	r.EachLatency(func(fn func()) { stops++; fn() }, func(id int, h *hist.Histogram) {
		if id != visits*every || h.Count() != 2 || h.Percentile(0) != int64(id) {
			t.Errorf("visit %d: command %d has %d calls from %d ns on", visits, id, h.Count(), h.Percentile(0))
		}
		if st := used[visits]; st.ID != id || st.Calls != 2 {
			t.Errorf("command %d: %+v", id, st)
		}
		visits++
	})
	if visits != commands/every || len(used) != visits || stops != visits/latencyStep+1 {
		t.Errorf("%d used commands, %d visits in %d stops", len(used), visits, stops)
	}
	r.EachLatency(func(func()) {}, func(int, *hist.Histogram) { t.Error("a visit although the world was not stopped") })
}
