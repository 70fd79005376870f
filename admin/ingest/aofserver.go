package ingest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"kvorum/admin/hidden"
	"kvorum/admin/wire"
	"kvorum/client"
	"kvorum/data/aof"
	"kvorum/process/child"
)

// An AOF has commands, not keys. So a server that exists only for the import executes them, and is then imported as
// any other one. Its directory has links to the files of the AOF, and an empty file behind them to which it could write:
//
//	appendonlydir/appendonly.aof.manifest     names the files below
//	appendonlydir/appendonly.aof ─► first file of the user: only under this name may commands follow RDB data
//	appendonlydir/2.aof ─► second file of the user
//	appendonlydir/3.aof    empty
//	s                      the server's socket: nobody else reaches it

const (
	aofName          = "appendonly.aof"
	privateDatabases = "4096"           // an AOF does not tell how many databases its server had
	loadEvery        = time.Millisecond // pause between the first two polls of the server; later ones grow
	loadMax          = 25 * time.Millisecond
	logLines         = 3 // last lines of the server's log that explain why it has not started
)

// Private is a server that exists only for an import.
type Private struct {
	Server
	dir  string
	cmd  *exec.Cmd
	done chan struct{} // closed when the process has ended
	log  bytes.Buffer  // may be read when the process has ended

	stopped bool // by Close
}

// LoadAOF starts a server with the data of an AOF. Its files are only read. The end of ctx ends the loading.
func (j *Job) LoadAOF(ctx context.Context, l *AOF) (*Private, error) {
	slots, errSlots := hidden.AfterAOF(ctx, l.Files) // the server is no cluster node, so it hides nothing itself
	l.DropSearchIndexes = j.DropSearchIndexes
	p, err := l.load(ctx)
	if err != nil {
		return nil, err // explains a damaged file better than errSlots
	}
	if errSlots != nil {
		return nil, errors.Join(wire.Failf("The AOF cannot be read, and nothing was imported: %w", errSlots), p.Close())
	}
	if err := j.checkReplay(ctx, p); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	j.reportHidden("The AOF", slots)
	p.private, p.hidden = true, slots
	p.has = func(key []byte) bool { return !slots.Hides(key) && !isRecord(string(key)) } // only loadKey deals with a migration record
	return p, nil
}

// load starts the server with further arguments, and waits until it has loaded the AOF.
func (l *AOF) load(ctx context.Context, args ...string) (*Private, error) {
	program, err := child.Self()
	if err != nil {
		return nil, err
	}
	p := &Private{done: make(chan struct{})}
	p.dir, err = os.MkdirTemp("", "kvorum") // short: the path of a socket has at most 107 bytes
	if err == nil {
		p.dir, err = filepath.Abs(p.dir)
	}
	if err != nil {
		return nil, err
	}
	p.Host = filepath.Join(p.dir, "s")
	if err := l.link(filepath.Join(p.dir, aofDir)); err != nil {
		return nil, errors.Join(err, os.RemoveAll(p.dir))
	}
	p.cmd = &exec.Cmd{Path: program, SysProcAttr: child.EndsWithParent(), Stdout: &p.log, Stderr: &p.log, Dir: p.dir, Args: []string{
		"kvorum", "server", "--port", "0", "--unixsocket", p.Host, "--dir", p.dir, "--databases", privateDatabases, "--save", "",
		"--appendonly", "yes", "--appenddirname", aofDir, "--appendfilename", aofName, "--appendfsync", "no",
		"--aof-load-truncated", "no", "--auto-aof-rewrite-percentage", "0", "--repl-diskless-sync-delay", "0",
	}}
	p.cmd.Args = slices.Concat(p.cmd.Args, args, l.Arguments)
	if l.DropSearchIndexes {
		p.cmd.Args = append(p.cmd.Args, "--"+dropDirective, "yes")
	}
	if err := child.NewStarter().Start(p.cmd); err != nil {
		return nil, errors.Join(err, os.RemoveAll(p.dir))
	}
	go func() {
		_ = p.cmd.Wait() // the log tells why the process has ended
		close(p.done)
	}()
	if err := p.await(ctx, l.progress); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

// link makes a directory with a manifest and links to the files of the AOF.
func (l *AOF) link(dir string) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	var text []byte
	for i, path := range l.Files {
		path, err := filepath.Abs(path)
		if err != nil {
			return err
		}
		name, kind := fmt.Sprintf("%d.aof", i+1), aof.Incr
		if i == 0 {
			name, kind = aofName, aof.Base
		}
		if err := os.Symlink(path, filepath.Join(dir, name)); err != nil {
			return err
		}
		text = fmt.Appendf(text, "file %s seq %d type %c\n", name, i+1, kind)
	}
	last := fmt.Sprintf("%d.aof", len(l.Files)+1)
	text = fmt.Appendf(text, "file %s seq %d type %c\n", last, len(l.Files)+1, aof.Incr)
	return errors.Join(os.WriteFile(filepath.Join(dir, last), nil, 0o600), os.WriteFile(filepath.Join(dir, aofName+manifestEnd), text, 0o600))
}

// errNotLoaded begins the error about an AOF that the server has refused.
const errNotLoaded = "The AOF cannot be loaded, and nothing was imported:"

// await waits until the server has loaded the AOF. progress may be nil.
func (p *Private) await(ctx context.Context, progress func(done, total int64)) error {
	for pause := loadEvery; ; pause = min(2*pause, loadMax) {
		select {
		case <-p.done:
			if strings.Contains(p.log.String(), "set '"+dropDirective) {
				return wire.Failf("%s %w", errNotLoaded, ErrSearchIndexes)
			}
			return wire.Failf("%s\n%s", errNotLoaded, p.reason())
		case <-ctx.Done():
			return errUntouched
		case <-time.After(pause):
		}
		c, err := wire.Dial(p.Host, 0, client.Dialer{})
		if err != nil {
			continue // the server does not listen yet
		}
		if _, err = c.Do("PING"); err != nil && progress != nil {
			info, _ := client.AskStatus(c.Do, "persistence") // without an answer there is no progress
			progress(info.Persistence.LoadedBytes, info.Persistence.TotalBytes)
		}
		c.Close()
		if err == nil {
			return nil
		}
	}
}

// reason returns the signal that has ended the server, or the last lines of its log without times and marks. The process has ended.
func (p *Private) reason() string {
	if status, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signaled() && !p.stopped {
		return fmt.Sprintf("The temporary server has ended with signal %d (%v). If the kernel has killed it, this machine or container "+
			"has too little memory for the data of one shard.", int(status.Signal()), status.Signal())
	}
	var lines []string
	for line := range strings.Lines(p.log.String()) {
		if _, text, ok := strings.Cut(line, " # "); ok && !isNoise(text) { // the mark of warnings
			text = strings.TrimPrefix(text, "Error reading the RDB preamble of the AOF file "+aofName+", AOF loading aborted: ")
			lines = append(lines, strings.TrimSpace(text))
		}
	}
	return strings.Join(lines[max(0, len(lines)-logLines):], "\n")
}

// isNoise reports whether a warning is about the temporary server itself, and not about the data.
func isNoise(warning string) bool {
	return slices.ContainsFunc([]string{"maxmemory", "ready to exit", "check server logs"}, func(s string) bool { return strings.Contains(warning, s) })
}

// Close ends the server and removes its directory.
func (p *Private) Close() error {
	p.stopped = p.cmd.Process.Signal(syscall.SIGKILL) == nil // fails if the process has ended; the files of the AOF are only read
	<-p.done
	return os.RemoveAll(p.dir)
}
