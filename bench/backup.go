//go:build linux

package main

import (
	"errors"
	"path/filepath"
	"strings"
	"time"

	"kvorum/admin/backup"
	"kvorum/admin/backup/store"
	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/internal/child"
	"kvorum/resp"
)

func continuousBackup(r *run) {
	const keys, uploadPeriod = 500_000, 10 * time.Second
	commands := restartCommands("SET", r.size(keys))
	aofFlags := []string{"--appendonly", "yes", "--auto-aof-rewrite-percentage", "0", "--dir"}
	sides := r.kvorumAnd(r.kvorum("a second replica instead"))
	backedUp, processes := sides[:len(sides)-1], map[*side]*child.Process{}
	repository := func(s *side) string { return filepath.Join(s.srv.Dir, "repository") }
	for _, s := range sides {
		s.srv = r.start(s.Program, append(aofFlags, r.writeAOF(commands))...)
		r.do(s.srv, "CONFIG", "SET", "appendonly", "no")
		r.follow(r.start(s.Program), s.srv)
		if s.role == baseline {
			r.follow(r.start(s.Program), s.srv)
		} else {
			processes[s] = r.daemon(r.command(s.Binary, "backup", "run", repository(s), "--from", s.srv.Addr))
		}
	}
	for _, s := range backedUp {
		r.check(processes[s].Await(r.ctx, time.Minute, func() error {
			_, err := r.newestPoint(repository(s))
			return err
		}))
	}
	writes := func(s *side) *load.Load {
		return &load.Load{Addr: s.srv.Addr, Conns: 5, Rate: r.size(5000), Request: setOf(100), Keys: r.randomKeys(keys), Duration: probeTime}
	}
	r.compare("the source", longBursts, sides, func(s *side) metrics { return r.rateAndCPU([]*launch.Server{s.srv}, writes(s))[1:] })
	r.compareAtOnce("`backup run`", longRuns, backedUp, func(s *side) metrics {
		var oldest time.Duration
		stop := r.every(200*time.Millisecond, func() {
			point, err := r.newestPoint(repository(s))
			r.check(err)
			oldest = max(oldest, time.Since(point))
		})
		r.during(func() { r.pause(r.span(uploadPeriod)) }, writes(s))
		stop()
		return metrics{cost("greatest age of the newest recovery point", oldest.Seconds(), "s"), cost("peak memory", r.peakMB(processes[s]), "MB")}
	})
	for _, p := range processes {
		r.require(!p.End(time.Minute, false), "backup run does not stop")
	}

	// The baseline loads as much as the restore does: a base with all keys, and the writes since.
	aof := sides[0].asBaseline("a start from an AOF of that size")
	written := r.info(aof.srv, "replication").Number("master_repl_offset")
	r.do(aof.srv, "CONFIG", "SET", "appendonly", "yes")
	r.await(func() bool {
		info := r.info(aof.srv, "persistence")
		return info["aof_rewrite_in_progress"] == "0" && info["aof_rewrite_scheduled"] == "0"
	})
	tail := r.burst(aof.srv, setOf(100), 16, keys)
	tail.Duration, tail.Total = 0, 1+int(written)/len(resp.AppendCommandStrings(nil, tail.Request...))
	r.send(tail)
	_, dir, _ := strings.Cut(r.do(aof.srv, "CONFIG", "GET", "dir"), "\n")
	aof.srv.End(time.Minute, false)
	r.compare("restore of that backup into a running server", longRuns, against(sides, aof), func(s *side) metrics {
		if s == aof {
			srv, seconds := r.timeStart(s.Program, r.size(keys), append(aofFlags, dir)...)
			return metrics{cost("", seconds, "s"), cost("CPU of all processes", r.cpuAfterLoad(srv), "s")}
		}
		target := r.start(s.Program)
		cmd := r.command(s.Binary, "backup", "restore", repository(s), "--to", target.Addr)
		seconds := timed(func() { r.output(cmd) })
		r.requireKeys(r.size(keys), target)
		used := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
		return metrics{cost("", seconds, "s"), cost("CPU of all processes", used.Seconds()+r.cpuAfterLoad(target), "s")}
	})
}

// newestPoint returns the time of a repository's newest recovery point.
func (r *run) newestPoint(dir string) (time.Time, error) {
	c, err := backup.Repository{Store: store.Directory(dir)}.List(r.ctx)
	if err != nil || len(c.Windows) == 0 {
		return time.Time{}, errors.Join(errors.New("no recovery point"), err)
	}
	return c.Windows[len(c.Windows)-1].Last, nil
}
