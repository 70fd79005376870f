package up

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// killedFile is in the directory of a deployment whose last stop had to kill servers, and says which ones. kvorum up down and the next
// start show it, because nobody may have seen the output of that stop.
const killedFile = "killed"

// lastKills returns the error with which the last stop of a deployment has ended, or nil.
func lastKills(dir string) error {
	text, _ := os.ReadFile(filepath.Join(dir, killedFile)) // there is none after a clean stop
	if len(text) == 0 {
		return nil
	}
	return errors.New(string(text))
}

// sayLastKills warns once of the servers that the last stop has killed.
func (r *run) sayLastKills() {
	if err := lastKills(r.dir); err != nil {
		r.say("Warning: at the last stop, %v", err)
	}
	_ = os.Remove(filepath.Join(r.dir, killedFile)) // there is none after a clean stop
}

// end ends all nodes: the proxy and Sentinels first, which must not replace anybody now, masters last, for then no
// replica takes over. Another signal ends them at once. It returns an error if it has killed a server.
func (r *run) end() error {
	killNow, finished := make(chan struct{}), make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() { r.watchStop(killNow, finished) })
	killed := make([]bool, len(r.nodes))
	for _, which := range []func(n *node) bool{
		func(n *node) bool { return !n.hasData() },
		func(n *node) bool { return n.hasData() && n.seen.master != 0 },
		func(n *node) bool { return true },
	} {
		var wg sync.WaitGroup
		for i, n := range r.nodes {
			if which(n) && !killed[i] {
				wg.Go(func() { killed[i] = n.stop(killNow) })
			}
		}
		wg.Wait()
	}
	close(finished)
	watching.Wait()
	return r.noteKills(killed)
}

// watchStop closes killNow at a signal, and says what a slow stop waits for, until finished is closed.
func (r *run) watchStop(killNow chan<- struct{}, finished <-chan struct{}) {
	slow := time.After(waitLimit)
	for {
		select {
		case <-finished:
			return
		case <-r.signals:
			close(killNow)
			return
		case <-slow:
		}
		var ports []string
		for _, n := range slices.DeleteFunc(slices.Clone(r.nodes), (*node).ended) {
			ports = append(ports, n.name())
		}
		if ports != nil {
			r.say("Still running: %s. A server is killed when its save has made no progress for %.0f s, or at another Ctrl-C. See its %s.",
				strings.Join(ports, ", "), stopWaitMax.Seconds(), logFile)
		}
	}
}

// noteKills returns an error that names the servers among the killed nodes, and keeps it in killedFile.
func (r *run) noteKills(killed []bool) error {
	var logs []string
	for i, n := range r.nodes {
		if killed[i] && n.hasData() {
			logs = append(logs, fmt.Sprintf("  %d: %s", n.port, filepath.Join(n.dir, logFile)))
		}
	}
	if logs == nil {
		return nil
	}
	text := "these servers were killed before they had saved their data. Writes that are in neither their AOF nor their last snapshot " +
		"are lost. See their log files:\n" + strings.Join(logs, "\n")
	return errors.Join(errors.New(text), os.WriteFile(filepath.Join(r.dir, killedFile), []byte(text), 0o644))
}
