package up

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"kvorum/base/vfs"
	"kvorum/certs"
	"kvorum/process"
)

// Files in the directory of a deployment; each node has a directory in it.
const (
	stateFile  = "deployment.json"
	pidFile    = "up.pid"     // locked by the program as long as it runs
	nodesLock  = "nodes.lock" // locked as long as any node runs: nodes inherit the lock
	configFile = "kvorum.conf"
	proxyFile  = "nutcracker.yml"
	logFile    = "kvorum.log"
	ownLog     = "up.log" // output of a deployment in the background
)

// secretMode is the mode of files that have a password, or may get one.
const secretMode = 0o600

// dirMode is the mode of the directories of a deployment. It keeps other users from the servers' files, whatever their modes are.
const dirMode = 0o700

// endingWaitMax is how long a start waits for nodes whose program was killed: they save their data.
const endingWaitMax = 30 * time.Second

// home returns the directory in which deployments are when the user names no other one.
func home() (string, error) {
	if dir := os.Getenv("XDG_DATA_HOME"); filepath.IsAbs(dir) {
		return filepath.Join(dir, "kvorum"), nil
	}
	dir, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("no data directory: %w; specify one with --dir", err)
	}
	return filepath.Join(dir, ".local", "share", "kvorum"), nil
}

// readState returns the deployment in a directory, or nil if there is none.
func readState(dir string) (*deployment, error) {
	path := filepath.Join(dir, stateFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	d := &deployment{}
	if err := json.Unmarshal(b, d); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if err := d.check(); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return d, nil
}

// makeNodes writes the files of all nodes, and at last the file that says that they are complete.
func makeNodes(dir string, d *deployment) error {
	all := d.newNodes()
	for i := range all {
		if path := d.endangered(filepath.Join(dir, all[i].name()), &all[i]); path != "" {
			return fmt.Errorf("%s exists, and %s does not: kvorum up cannot take over existing nodes, and would destroy their data or configuration. "+
				"Choose an empty --dir, or start these nodes with kvorum server", path, filepath.Join(dir, stateFile))
		}
	}
	if d.TLS {
		if err := certs.Create(filepath.Join(dir, tlsDir)); err != nil {
			return err
		}
	}
	for i := range all {
		nodeDir := filepath.Join(dir, all[i].name())
		if err := os.MkdirAll(nodeDir, dirMode); err != nil {
			return err
		}
		files := d.files(&all[i], all)
		for _, name := range slices.Sorted(maps.Keys(files)) { // the configuration first: it shows who has written nodes.conf
			if err := os.WriteFile(filepath.Join(nodeDir, name), []byte(files[name]), secretMode); err != nil {
				return err
			}
		}
	}
	b, err := json.Marshal(d)
	if err != nil {
		return err
	}
	return vfs.ReplaceText(filepath.Join(dir, stateFile), string(b)+"\n", 0o644)
}

// makePrivate gives dirMode to the nodes' directories, which earlier releases have created for all to read. dir stays as it is: the user
// may have named one with other contents.
func makePrivate(dir string, d *deployment) {
	for _, s := range d.nodes() {
		_ = os.Chmod(filepath.Join(dir, s.name()), dirMode) // it may be another user's; the start reports a missing one
	}
}

// endangered returns a file in a node's directory that a new node would overwrite or whose keys it would lose; "" if there is none. What an
// interrupted makeNodes has left may be overwritten, and a master outside of a cluster keeps the data that it finds.
func (d *deployment) endangered(nodeDir string, s *spec) string {
	var names []string
	config, _ := os.ReadFile(filepath.Join(nodeDir, configFile)) // usually there is none
	if !strings.HasPrefix(string(config), writtenOnce) {
		names = append(names, configFile, "nodes.conf")
	}
	if d.isCluster() || s.role == isReplica {
		names = append(names, "dump.rdb", "appendonlydir", "appendonly.aof")
	}
	for _, name := range names {
		if info, err := os.Stat(filepath.Join(nodeDir, name)); err == nil && (info.IsDir() || info.Size() > 0) {
			return filepath.Join(nodeDir, name)
		}
	}
	return ""
}

// tryLock opens a file and locks it. It returns nil if another process has the lock.
func tryLock(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = f.Close() // nothing was written
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, nil
		}
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return f, nil
}

// runningAs returns the process that runs the deployment of a directory, or 0.
func runningAs(dir string) (pid int, err error) {
	path := filepath.Join(dir, pidFile)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	lock, err := tryLock(path)
	if err != nil {
		return 0, err
	}
	if lock != nil {
		return 0, lock.Close()
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	number, _, written := strings.Cut(string(b), "\n") // behind it may be the end of a longer number
	if !written {
		return 0, fmt.Errorf("the deployment in %s is being started", dir)
	}
	return strconv.Atoi(number)
}

// checkIdle returns an error if a program runs the deployment of a directory.
func checkIdle(dir string) error {
	pid, err := runningAs(dir)
	if err == nil && pid != 0 {
		err = fmt.Errorf("the deployment in %s is already running as process %d", dir, pid)
	}
	return err
}

// locks are held by a running deployment.
type locks struct{ program, nodes *os.File }

// lockDir makes sure that no other program runs this deployment, and that no node of an earlier one
// is left. say tells the user why it takes long.
func lockDir(dir string, say func(string, ...any)) (*locks, error) {
	program, err := tryLock(filepath.Join(dir, pidFile))
	if err != nil {
		return nil, err
	}
	if program == nil {
		return nil, cmp.Or(checkIdle(dir), fmt.Errorf("another process is starting or stopping the deployment in %s", dir))
	}
	id := strconv.Itoa(os.Getpid()) + "\n"
	if _, err := program.WriteAt([]byte(id), 0); err != nil {
		return nil, err
	}
	if err := program.Truncate(int64(len(id))); err != nil {
		return nil, err
	}
	var nodes *os.File
	notify := sync.OnceFunc(func() { say("Waiting for nodes from a previous run to save their data.") })
	ended := process.Until(context.Background(), pollInterval, endingWaitMax, func() bool {
		nodes, err = tryLock(filepath.Join(dir, nodesLock))
		if nodes == nil && err == nil {
			notify()
		}
		return nodes != nil || err != nil
	})
	if !ended {
		return nil, fmt.Errorf("nodes from a previous run are still running in %s", dir)
	}
	return &locks{program, nodes}, err
}
