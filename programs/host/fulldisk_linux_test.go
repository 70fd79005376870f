package host

import (
	"errors"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"kvorum/internal/need"
)

// fillDisk lets the running servers of a host write no file beyond a size, which nodes.conf stays below.
func (h *fakeHost) fillDisk(bytes uint64) {
	for _, own := range h.own() {
		if own.program == dataServer {
			must(h.t, unix.Prlimit(h.running[own.unit()].Process.Pid, unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: bytes, Max: unix.RLIM_INFINITY}, nil))
		}
	}
}

// Without the later defaults, nothing replaces such a master, and it does not exit without a snapshot.
func TestHostWithAFullDiskGivesUpItsMasterAndStops(t *testing.T) {
	need.Long(t)
	f := newFleet(t)
	f.unedited = true
	f.init("cluster --sync --no-tls")
	shop := directory{path: f.dir + "/shop"}
	var p project
	must(t, shop.readJSON(projectFile, &p))
	p.Defaults = nil
	_, err := shop.write(jsonFile(projectFile, p))
	must(t, err)
	must(t, installAtOnce(f.init("cluster")))

	const diskBytes = 50000
	h := f.masterHost()
	must(t, h.tool("cluster call %s CONFIG SET rdbcompression no", h.address()))
	for _, tag := range tags {
		h.expect(proxyOffset, "SET "+tag+" "+strings.Repeat("x", 2*diskBytes), "OK")
	}
	f.write()

	// After a rewrite the AOF still has space, also for what a failover notes in it. Only the final snapshot fails.
	s := h.admin()
	must(t, eventually(func() error {
		for _, a := range s.survey(h.own()) {
			if files := a.Persistence; files.Rewriting || files.AOFBaseBytes < diskBytes {
				_ = s.send(a.address(), "BGREWRITEAOF") // refused while one runs
				return errors.New("the AOF is not rewritten")
			}
		}
		return nil
	}))
	h.fillDisk(diskBytes)
	must(t, h.run("restart"))

	// The restart has turned compression on again, with which the data would fit.
	h = f.masterHost()
	must(t, h.tool("cluster call %s CONFIG SET rdbcompression no", h.address()))
	h.fillDisk(diskBytes)
	s, master := h.admin(), h.masters()[0]
	s.dialer.Timeout = askTimeout
	must(t, eventually(func() error {
		for _, tag := range tags {
			_, _ = s.at(master.address())("APPEND", tag, strings.Repeat("x", diskBytes)) // it fails, or is redirected
		}
		if !s.survey([]service{master.service})[0].Persistence.WriteFailed {
			return errors.New("the AOF has not failed")
		}
		return nil
	}))
	h.refuses("Nothing was stopped. Free disk space", "restart")
	if len(h.running) != len(h.own()) || len(h.masters()) > 0 {
		t.Fatalf("%d services run, with %d masters", len(h.running), len(h.masters()))
	}
	must(t, h.run("stop"))
	f.write()
}
