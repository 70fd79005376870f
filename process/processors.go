package process

import (
	"runtime"
	"strconv"
	"strings"

	"kvorum/base/logx"

	"kvorum/netloop"
)

// parseCPUList reads a list of processors in the form of taskset(1) and Redis: "0,2-3" or
// "0-20:2". ok is false if list has another form.
func parseCPUList(list string) (cpus []int, ok bool) {
	for part := range strings.SplitSeq(list, ",") {
		span, step, hasStep := strings.Cut(part, ":")
		first, last, isSpan := strings.Cut(span, "-")
		if !isSpan {
			last = first
		}
		by := 1
		a, err := strconv.ParseUint(first, 10, 16)
		b, err2 := strconv.ParseUint(last, 10, 16)
		if err != nil || err2 != nil || a > b || b >= netloop.CPUMax || hasStep && !isSpan {
			return nil, false
		}
		if hasStep {
			n, err := strconv.ParseUint(step, 10, 16)
			if err != nil || n == 0 {
				return nil, false
			}
			by = int(n)
		}
		for cpu := int(a); cpu <= int(b); cpu += by {
			cpus = append(cpus, cpu)
		}
	}
	return cpus, true
}

// pin lets the process run only on the processors of server_cpulist. It is called before the
// threads exist that serve clients: they inherit the setting.
func (p *Process) pin() {
	list := p.Config.String("server_cpulist")
	if list == "" {
		return
	}
	cpus, ok := parseCPUList(list)
	if !ok {
		p.Log.Warningf("server_cpulist '%s' is not a list of CPUs, it has no effect", list)
		return
	}
	if err := netloop.PinThreads(cpus); err != nil {
		p.Log.Warningf("server_cpulist '%s' has no effect: %s", list, logx.Reason(err))
	}
}

// letClientsGoFirst gives clients on the same machine precedence for a processor if there is an
// event loop for each processor. It does nothing if the operator has chosen a priority for this
// process.
func (p *Process) letClientsGoFirst() {
	if len(p.Program.Loops()) < Processors(p.Config.String("server_cpulist")) || !netloop.DefaultScheduling() {
		return
	}
	if err := netloop.BatchThreads(); err != nil {
		p.Log.Debugf("The scheduling of threads stays as it is: %s", logx.Reason(err))
	}
}

// Processors returns how many processors a server can use if list is its server_cpulist. A limit
// of its container counts too, and so does GOMAXPROCS in the environment, which may be more than
// the machine has.
func Processors(list string) int {
	cpus, ok := parseCPUList(list)
	if list == "" || !ok {
		return runtime.GOMAXPROCS(0)
	}
	return min(len(cpus), runtime.GOMAXPROCS(0))
}
