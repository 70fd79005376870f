package sentinel

import (
	"fmt"

	"kvorum/config"
	"kvorum/rules/machine"
	rules "kvorum/rules/sentinel"
)

// puppet is a machine whose output the test writes.
type puppet struct {
	out      []rules.Output
	state    uint64 // number of the state, which Lines shows
	deadline int64
	timing   rules.Timing
	ticks    []int64
	step     func(nowMs int64, e rules.Event)
}

// wants has the puppet want actions that are about no connection.
func (p *puppet) wants(actions ...rules.Action) {
	for _, a := range actions {
		p.out = append(p.out, rules.Output{Do: a})
	}
}

// sends has the puppet want requests to be sent.
func (p *puppet) sends(link rules.LinkID, commands ...string) {
	for _, c := range commands {
		p.out = append(p.out, rules.Output{Link: link, Do: rules.Send{Link: link, Words: []string{c}}})
	}
}

func (p *puppet) Begin(int64) {}
func (p *puppet) Step(nowMs int64, _ machine.Nothing, e rules.Event) {
	if p.step != nil {
		p.step(nowMs, e)
	}
}
func (p *puppet) Tick(nowMs int64, _ machine.Nothing) {
	p.ticks = append(p.ticks, nowMs)
	p.deadline = nowMs + 100
}
func (p *puppet) Deadline() int64      { return p.deadline }
func (p *puppet) Timing() rules.Timing { return p.timing }
func (p *puppet) Version() uint64      { return p.state }
func (p *puppet) Take() (out []rules.Output) {
	out, p.out = p.out, nil
	return out
}
func (p *puppet) Lines() []config.Lines {
	return []config.Lines{{Option: "state", Lines: []string{fmt.Sprint(p.state)}}}
}
