package member

import (
	"maps"
	"runtime"
	"slices"
	"sync"
	"time"

	"kvorum/process"
	"kvorum/proxy"
)

// The flags by which callers ask for more statistics.
const (
	withCommands = 1 << iota
	withSlots
	withRuntime
	withAll = withCommands | withSlots | withRuntime
)

// object is an object of JSON.
type object = map[string]any

// meter has the statistics that need two measurements.
type meter struct {
	mu   sync.Mutex
	zero proxy.Usage // the usage at the newest reset
	qps  int64
	cpu  float64 // processors in use
}

// measure updates the meter once a second.
func (m *Member) measure() {
	calls, used, at := int64(0), cpuTime(), time.Now()
	for process.Pause(m.ctx, time.Second) {
		callsNow, usedNow, seconds := int64(0), cpuTime(), time.Since(at).Seconds()
		for _, c := range m.proxy.Usage().Commands {
			callsNow += c.Calls
		}
		m.meter.mu.Lock()
		m.meter.qps, m.meter.cpu = int64(float64(callsNow-calls)/seconds+0.5), (usedNow-used).Seconds()/seconds
		m.meter.mu.Unlock()
		calls, used, at = callsNow, usedNow, time.Now()
	}
}

func cpuTime() time.Duration {
	user, system := process.ProcessorTimes()
	return user + system
}

func (m *Member) resetStats() {
	u := m.proxy.Usage()
	m.meter.mu.Lock()
	defer m.meter.mu.Unlock()
	m.meter.zero = u
}

// stats returns the statistics of codis-proxy.
func (m *Member) stats(flags uint64) object {
	m.meter.mu.Lock()
	zero, qps, cpu := m.meter.zero, m.meter.qps, m.meter.cpu
	m.meter.mu.Unlock()
	u, total, online := m.proxy.Usage(), int64(0), false
	var commands []object
	for _, name := range slices.Sorted(maps.Keys(u.Commands)) {
		calls, micros := u.Commands[name].Calls-zero.Commands[name].Calls, u.Commands[name].Micros-zero.Commands[name].Micros
		total += calls
		if calls > 0 {
			commands = append(commands, object{"opstr": name, "calls": calls, "usecs": micros, "usecs_percall": micros / calls})
		}
	}
	select {
	case <-m.proxy.Online():
		online = true
	default:
	}
	ops := object{"total": total, "fails": u.Failures - zero.Failures, "redis": object{"errors": u.ErrorReplies - zero.ErrorReplies}, "qps": qps}
	if flags&withCommands != 0 && commands != nil {
		ops["cmd"] = commands
	}
	all := object{
		"online": online, "closed": m.ctx.Err() != nil, "sentinels": m.sentinels.stats(), "ops": ops,
		"sessions": object{"total": u.ClientsEver - zero.ClientsEver + zero.Clients, "alive": u.Clients},
		"rusage":   object{"now": time.Now().Round(0).String(), "cpu": cpu, "mem": process.ResidentBytes()},
		"backend":  object{"primary_only": m.file.Load().PrimaryOnly},
	}
	if flags&withRuntime != 0 {
		var r runtime.MemStats
		runtime.ReadMemStats(&r)
		all["runtime"] = object{
			"general":   object{"alloc": r.Alloc, "sys": r.Sys, "lookups": r.Lookups, "mallocs": r.Mallocs, "frees": r.Frees},
			"heap":      object{"alloc": r.HeapAlloc, "sys": r.HeapSys, "idle": r.HeapIdle, "inuse": r.HeapInuse, "objects": r.HeapObjects},
			"gc":        object{"num": r.NumGC, "cpu_fraction": r.GCCPUFraction, "total_pausems": r.PauseTotalNs / uint64(time.Millisecond)},
			"num_procs": runtime.GOMAXPROCS(0), "num_goroutines": runtime.NumGoroutine(), "num_cgo_call": 0, "mem_offheap": 0,
		}
	}
	return all
}

// overview returns all that the proxy tells of itself.
func (m *Member) overview(flags uint64) object {
	all := object{"version": "kvorum " + m.Version, "compile": runtime.Version(), "config": m.file.Load(), "model": m.model, "stats": m.stats(flags)}
	if flags&withSlots != 0 {
		all["slots"] = m.proxy.Slots()
	}
	return all
}
