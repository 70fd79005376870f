//go:build linux

package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"kvorum/bench/proc"
	"kvorum/bench/steady"
	"kvorum/client"
)

const sampleGap = time.Second

// sample is what a process uses at one moment. A size that is not known is 0.
type sample struct {
	at                  time.Time
	requests            int64 // of the whole load, so far
	cpuSeconds          float64
	rssBytes, diskBytes float64
	hasAOF              bool
	rewrites            int64 // AOF rewrites that have ended
}

// watchedProcess is a server or Sentinel with its samples.
type watchedProcess struct {
	steady.Process
	conn    *client.Conn
	local   *localProcess // nil if only INFO is available
	samples []sample
}

// watch samples the processes at the start of the first window, and then until the end of the last one, or of the load. It returns the
// samples of this program.
func watch(load *steady.Load, watched []*watchedProcess, window time.Duration) (generator []sample, err error) {
	began, perWindow := time.Now(), int(window/sampleGap)
	for i := range windowCount*perWindow + 1 {
		select {
		case <-time.After(time.Until(began.Add(time.Duration(i) * sampleGap))):
		case <-load.Ended():
			return nil, fmt.Errorf("the load has ended after %v", time.Since(began).Round(time.Second))
		}
		for _, p := range watched {
			if err := p.takeSample(load.Requests()); err != nil {
				return nil, fmt.Errorf("%s: %w", p.Address, err)
			}
		}
		used, err := proc.CPU(os.Getpid())
		if err != nil {
			return nil, err
		}
		generator = append(generator, sample{at: time.Now(), requests: load.Requests(), cpuSeconds: used.Seconds()})
		if i > 0 && i%perWindow == 0 {
			fmt.Printf("window %d has ended\n", i/perWindow)
		}
	}
	return generator, nil
}

func (p *watchedProcess) takeSample(requests int64) error {
	info, err := client.AskInfo(p.conn.Call)
	if err != nil {
		return err
	}
	s := sample{
		requests: requests, rssBytes: float64(info.Number("used_memory_rss")), diskBytes: float64(info.Number("aof_current_size")),
		hasAOF: info["aof_enabled"] == "1", rewrites: info.Number("aof_rewrites") - info.Number("aof_rewrite_in_progress"),
	}
	for _, field := range []string{"used_cpu_user", "used_cpu_sys"} {
		seconds, err := strconv.ParseFloat(info[field], 64)
		if err != nil {
			return fmt.Errorf("%s of INFO: %w", field, err)
		}
		s.cpuSeconds += seconds
	}
	if p.local != nil {
		rss, errRSS := proc.ResidentFast(p.local.Pid())
		disk, errDisk := diskUse(p.local.dir, p.local.Pid())
		if err := cmp.Or(errRSS, errDisk); err != nil {
			return err
		}
		s.rssBytes, s.diskBytes = float64(rss), float64(disk)
	}
	p.samples = append(p.samples, s)
	return nil
}

// diskUse returns the bytes of the files in a directory, and of those that a process has deleted there but keeps open.
func diskUse(dir string, pid int) (total int64, err error) {
	var paths []string
	err = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		paths = append(paths, path)
		if errors.Is(err, fs.ErrNotExist) && path != dir {
			return nil
		}
		return err
	})
	descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // the pattern is valid
	for _, path := range descriptors {
		if target, _ := os.Readlink(path); strings.HasPrefix(target, dir+"/") {
			paths = append(paths, path)
		}
	}

	counted := map[uint64]bool{} // by inode
	for _, path := range paths {
		var file syscall.Stat_t
		isFile := syscall.Stat(path, &file) == nil && file.Mode&syscall.S_IFMT == syscall.S_IFREG // it may be gone by now
		if isFile && !counted[file.Ino] {
			counted[file.Ino] = true
			total += file.Size
		}
	}
	return total, err
}
