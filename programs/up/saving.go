package up

import (
	"os"
	"path/filepath"
	"strings"
	"time"
)

// saveRestartsMax is how often a save may begin anew and still count as progress. A shutdown replaces a running BGSAVE, whereas a server
// with a full disk starts over forever.
const saveRestartsMax = 3

// saveProgress watches the temporary files to which a server writes a snapshot or its first AOF. A server that is saving at its shutdown
// answers no requests.
type saveProgress struct {
	dir      string
	bytes    int64 // at the last poll
	restarts int
}

// advanced reports whether the server has written more since the last call.
func (p *saveProgress) advanced() bool {
	before := p.bytes
	p.bytes = tempBytes(p.dir)
	if p.bytes < before {
		p.restarts++
	}
	return p.bytes != before && p.restarts <= saveRestartsMax
}

// tempBytes returns the size of the temporary files in and below a directory. Those of replication do not count, nor do files that
// vanish meanwhile.
func tempBytes(dir string) (sum int64) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() {
			sum += tempBytes(filepath.Join(dir, e.Name()))
		} else if info, err := e.Info(); err == nil && strings.HasPrefix(e.Name(), "temp-") && !strings.HasPrefix(e.Name(), "temp-sync-") {
			sum += info.Size()
		}
	}
	return sum
}

// awaitExit calls ask repeatedly, and reports whether the process has exited. It gives up when killNow is closed, or after stopWaitMax
// without progress of a save.
func (n *node) awaitExit(ask func(), killNow <-chan struct{}) bool {
	save := saveProgress{dir: n.dir}
	for deadline := time.Now().Add(stopWaitMax); time.Now().Before(deadline); {
		ask()
		select {
		case <-n.done:
			return true
		case <-killNow:
			return false
		case <-time.After(stopAgain):
		}
		if save.advanced() {
			deadline = time.Now().Add(stopWaitMax)
		}
	}
	return false
}
