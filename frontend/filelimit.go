package frontend

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"

	"kvorum/base/logx"

	"kvorum/command"
	"kvorum/config"
)

const (
	// filesReserved is how many file descriptors are not for clients: they are for listeners, the
	// log, event loops and files being written.
	filesReserved = 32
	// COMPAT: file-limit: filesReserved is enough for one event loop. Each further one has two epoll sets, an eventfd
	// and an io_uring.
	filesPerLoop = 4
	// filesKeptFree is the part of filesReserved that clients never get, whatever else is open: it is for a snapshot, an AOF
	// rewrite, the log file and the configuration. Connections of the cluster bus and of the metrics leave half of it.
	filesKeptFree = 12

	filesStep    = 16   // if the wanted limit is refused, lower ones are tried in such steps
	filesUnknown = 1024 // assumed limit if the system does not tell it
)

// fileLimit is the result of an attempt to raise the limit of open files.
type fileLimit struct {
	was, now int64 // soft limit before and after
	refusal  error // why the system did not allow the wanted limit; nil if it did
}

// raiseFileLimit allows the process to open want files, or as many as the system permits. It
// never lowers the limit. It returns an error if the present limit cannot be read. If fixed is true, it behaves as if the system
// permitted no more files.
func raiseFileLimit(want int64, fixed bool) (fileLimit, error) {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return fileLimit{}, err
	}
	was := int64(min(limit.Cur, 1<<62)) // "unlimited" is a larger number than int64 holds
	f := fileLimit{was: was, now: was}
	if was >= want {
		return f, nil
	}
	if fixed {
		f.refusal = syscall.EPERM
		return f, nil
	}
	f.refusal = setFileLimit(want, limit.Max)
	if f.refusal == nil {
		f.now = want
		return f, nil
	}
	for _, ceiling := range []int64{filesEver(), int64(min(limit.Max, 1<<62))} {
		n := want - (max(want-ceiling, 0)+filesStep-1)/filesStep*filesStep
		if n > was && n < want && setFileLimit(n, limit.Max) == nil {
			f.now = n
			break
		}
	}
	return f, nil
}

func setFileLimit(n int64, hard uint64) error {
	return syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: uint64(n), Max: max(hard, uint64(n))})
}

// filesEver returns the limit of open files that even a privileged process may not exceed; 0 if
// unknown.
func filesEver() int64 {
	text, err := os.ReadFile("/proc/sys/fs/nr_open")
	if err != nil {
		return 0 // not Linux
	}
	n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// reservedFiles returns how many file descriptors are not for clients.
func (f *Frontend) reservedFiles() int64 {
	return filesReserved + filesPerLoop*int64(len(f.loops)-1)
}

// NoteLinks tells how many connections the cluster bus or a Sentinel has. Clients leave as many descriptors free again, for
// nodes that connect later. Any goroutine.
func (f *Frontend) NoteLinks(count int) { f.nodeLinks.Store(int64(count)) }

// fileReserve implements netloop.Config.FileReserve.
func (f *Frontend) fileReserve(int) int { return filesKeptFree + int(f.nodeLinks.Load()) }

// fitFileLimit raises the limit of open files for n clients and returns how many clients it is
// enough for, if reserved files are not for clients. It returns an error if not even one client can be served.
func (f *Frontend) fitFileLimit(n, reserved int64) (int64, error) {
	want := n + reserved
	files, err := raiseFileLimit(want, f.FixedFileLimit)
	switch {
	case err != nil:
		f.Log.Warningf("Unable to obtain the current NOFILE limit (%s), assuming %d and setting the max clients configuration accordingly.",
			logx.Reason(err), filesUnknown)
		return min(n, filesUnknown-reserved), nil
	case files.now <= reserved:
		return 0, fmt.Errorf("Your current 'ulimit -n' of %d is not enough for the server to start. "+
			"Please increase your open file limit to at least %d. Exiting.", files.was, want)
	case files.now < want:
		f.Log.Warningf("You requested maxclients of %d requiring at least %d max file descriptors.", n, want)
		f.Log.Warningf("Server can't set maximum open files to %d because of OS error: %s.", want, logx.Reason(files.refusal))
		f.Log.Warningf("Current maximum open files is %d. maxclients has been reduced to %d to compensate for low ulimit. "+
			"If you need higher maxclients increase 'ulimit -n'.", files.now, files.now-reserved)
		return files.now - reserved, nil
	case files.now > files.was:
		f.Log.Noticef("Increased maximum number of open files to %d (it was originally set to %d).", want, files.was)
	}
	return n, nil
}

// RaiseFileLimit raises the limit of open files for maxclients connections. If the system does not
// allow it, maxclients is lowered. It must be called before FollowConfig.
func (f *Frontend) RaiseFileLimit() error {
	n := f.Config.Int("maxclients")
	reserved := f.reservedFiles()
	if f.Config.Int("min-sync-replicas") > 0 {
		reserved += groupFiles // at the start only: CONFIG SET must not fail for it
	}
	capacity, err := f.fitFileLimit(n, reserved)
	if err != nil || capacity == n {
		return err
	}
	f.ConfigMu.Lock()
	defer f.ConfigMu.Unlock()
	return f.Config.Set([][2]string{{"maxclients", strconv.FormatInt(capacity, 10)}}, config.SetContext{})
}

// applyMaxClients is the hook of maxclients.
func (f *Frontend) applyMaxClients() error {
	n := f.Config.Int("maxclients")
	capacity, err := f.fitFileLimit(n, f.reservedFiles())
	if err != nil {
		return err
	}
	if capacity != n {
		return fmt.Errorf("The operating system is not able to handle the specified number of clients, try with %d", capacity)
	}
	f.maxClients.Store(n)
	return nil
}

// acceptLogMs is the shortest time between two log lines about connections that could not be
// accepted.
const acceptLogMs = 1000

// acceptFailed logs why a connection could not be accepted.
// COMPAT: accept-errors: at most one line per acceptLogMs.
func (f *Frontend) acceptFailed(err error) {
	if f.mayLog(&f.lastAcceptMs, acceptLogMs) {
		f.Log.Warningf("Accepting client connection: %s", acceptProblem(err))
	}
}

// acceptProblem returns the log text for an error of accept. The system call has several names,
// so the error's own name is not used.
func acceptProblem(err error) string { return "accept: " + logx.Reason(err) }

// ringFailed logs why a loop does not use io_uring although it should.
func (f *Frontend) ringFailed(err error) {
	f.Log.Noticef("io_uring cannot be used, clients are served without it: %v", err)
}

// mayLog reports whether a kind of line may be logged again: everyMs must have passed since last,
// which is in Unix ms. If so it sets last to now.
func (f *Frontend) mayLog(last *atomic.Int64, everyMs int64) bool {
	now, then := f.Clock.NowMs(), last.Load()
	return (then == 0 || now-then >= everyMs || now < then) && last.CompareAndSwap(then, now)
}

// attackLogMs is the shortest time between two warnings about clients that speak HTTP.
const attackLogMs = 60_000

// logAttack warns of a client that speaks HTTP.
func (f *Frontend) logAttack(cl *command.Session) {
	if !f.mayLog(&f.lastAttackMs, attackLogMs) {
		return
	}
	from := "unknown"
	if cl.Peer != nil {
		from = cl.Peer.RemoteAddr()
	}
	f.Log.Warningf("Possible SECURITY ATTACK detected. It looks like somebody is sending POST or Host: commands to Redis. "+
		"This is likely due to an attacker attempting to use Cross Protocol Scripting to compromise your Redis instance. "+
		"Connection from %s aborted.", from)
}
