package repl

import (
	"slices"
	"time"

	"kvorum/base/keptfile"
)

// INFO names the recent diverged-* files, so that kvorum status can. The directory is the only source: it outlasts a restart, and an
// operator dismisses a file by removing it. As INFO must not wait for a disk, a goroutine reads it.

const (
	recentFor      = 7 * 24 * time.Hour
	recentFilesMax = 16
	recentEvery    = time.Second // between two scans of the directory, while it has such files
)

// watchRecent keeps Diverged.Recent up to date until stop is closed.
func (d *divergedFiles) watchRecent(stop <-chan struct{}) {
	for {
		dir := d.node.files.Dir()
		names, _ := d.node.files.FS().List(dir) // saves report a directory that cannot be read
		recent := recentOf(names, time.UnixMilli(d.node.clock.NowMs()))
		d.mu.Lock()
		d.count.Dir, d.count.Recent = dir, recent
		d.mu.Unlock()

		var again <-chan time.Time
		if len(recent) > 0 {
			again = time.After(recentEvery)
		}
		select {
		case <-stop:
			return
		case <-again:
		case <-d.added:
		}
	}
}

// recentOf returns the recent files among sorted names, the newest first.
func recentOf(names []string, now time.Time) (recent []string) {
	for _, name := range slices.Backward(names) {
		if at, ok := keptfile.DivergedAt(name); ok && now.Sub(at) < recentFor {
			recent = append(recent, name)
		}
	}
	return recent[:min(len(recent), recentFilesMax)]
}
