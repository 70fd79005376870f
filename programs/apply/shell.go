package apply

// A run has one connection to each host, so ssh and sudo authenticate once. Its far end is a root shell that executes line after line.
// The two sides take turns, which lets lines, sudo's password and files share the standard input.

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/base/quote"
)

const (
	// A shell ends, and frees its lock, if the operator's machine is silent for idleLimit.
	idleLimit      = 2 * time.Minute
	heartbeatEvery = idleLimit / 4

	// silenceMax is how long a host may take for a short command before the operator hears of it. The run goes on waiting: ssh may be
	// asking for a passphrase. The limits of sshOptions do not apply behind a ControlMaster.
	silenceMax = 15 * time.Second

	uploadPieceBytes = 64 << 10

	// remoteCommand means the same to every login shell.
	remoteCommand = `sh -c 'read -r line && eval "$line"'`

	// serveScript takes a marker and idleLimit. After each line it prints the marker and the exit status. A command that has begun
	// continues without the connection.
	serveScript = `trap '' HUP PIPE; cd /; umask 022; export PATH=$PATH:/usr/local/bin:/usr/sbin:/sbin; ` +
		`while printf '\n%s %s\n' "$0" $? && line=$(timeout "$1" head -n 1) && [ "$line" ]; do eval "$line"; done`

	wantsPassword = "password" // follows the marker in sudo's prompt
)

// command returns a line for the shell, in which all words are only text.
func command(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = quote.Shell(word)
	}
	return strings.Join(quoted, " ")
}

// sudoPassword is asked for once, and again for a host that rejects it.
type sudoPassword struct {
	ask  func(question string) (string, error)
	last string
}

// exitStatus is that of a line which has failed.
type exitStatus string

func (s exitStatus) Error() string { return "exit status " + string(s) }

// shell is a root shell on a host.
type shell struct {
	mu     sync.Mutex // held for one turn
	ssh    *exec.Cmd
	in     io.WriteCloser
	out    *bufio.Reader
	stderr bytes.Buffer // of ssh itself, whose questions go to the terminal
	marker string
	broken error

	watch watchdog
}

// watchdog is called before a wait for the host that should be short, and its result afterwards. allowed is how long the command
// may itself wait for others.
type watchdog func(allowed time.Duration) (stop func() bool)

// nameIfSilent returns a watchdog that names a host once it has been silent for limit.
func nameIfSilent(host string, limit time.Duration, out io.Writer) watchdog {
	return func(allowed time.Duration) func() bool {
		return time.AfterFunc(limit+allowed, func() {
			fmt.Fprintf(out, "Waiting for %s, which has not answered for %.0f seconds. If it is down, press Ctrl-C, and add --skip %[1]s.\n", host, (limit + allowed).Seconds())
		}).Stop
	}
}

// sshOptions returns time limits for a silent host, where the user's configuration has none.
func sshOptions(host string) (options []string) {
	configured, _ := exec.Command("ssh", "-G", "--", host).Output() // the connection will report the error
	has := func(line string) bool { return bytes.Contains(configured, []byte("\n"+line)) }
	if has("connecttimeout none") && !has("proxyjump ") && !has("proxycommand ") { // the limit would include a jump host's questions
		options = append(options, "-oConnectTimeout=15")
	}
	if has("serveraliveinterval 0") {
		options = append(options, "-oServerAliveInterval=15")
	}
	return options
}

// openShell connects to a host. If ssh fails, the error is ErrUnreachable.
func openShell(host string, password *sudoPassword, watch watchdog) (*shell, error) {
	s := &shell{marker: rand.Text(), watch: watch}
	s.ssh = exec.Command("ssh", append(sshOptions(host), "-T", "--", host, remoteCommand)...)
	s.ssh.Stderr, s.ssh.WaitDelay = &s.stderr, time.Second // a ControlPersist process keeps the pipe open
	in, inErr := s.ssh.StdinPipe()
	out, outErr := s.ssh.StdoutPipe()
	if err := errors.Join(inErr, outErr, s.ssh.Start()); err != nil {
		return nil, err
	}
	s.in, s.out = in, bufio.NewReader(out)

	if err := s.becomeRoot(host, password); err != nil {
		s.close()
		return nil, err
	}
	go func() {
		for range time.Tick(heartbeatEvery) {
			if s.run(io.Discard, ":") != nil {
				return
			}
		}
	}()
	return s, nil
}

func (s *shell) becomeRoot(host string, password *sudoPassword) error {
	serve := command("sh", "-c", serveScript, s.marker, fmt.Sprint(idleLimit.Seconds()))
	line := fmt.Sprintf(`exec 2>&1; [ "$(id -u)" != 0 ] || exec %s; exec sudo -S -p "$(printf '\n%s %s\n ')" %[1]s`, serve, s.marker, wantsPassword)
	for attempt := 0; ; attempt++ {
		var said strings.Builder
		stop := s.watch(0)
		reply, err := s.turn(&said, []byte(line+"\n"))
		stop()
		switch {
		case err != nil && !errors.Is(err, ErrUnreachable):
			return fmt.Errorf("cannot become root: %s", strings.TrimSpace(said.String()+s.stderr.String()))
		case reply != wantsPassword:
			return err
		case attempt > 0 || password.last == "":
			question := "Password for sudo on " + host + ": "
			if attempt > 0 {
				question = "sudo has rejected that password.\n" + question
			}
			password.last, err = password.ask(question)
			if err != nil {
				return fmt.Errorf("sudo needs a valid password: %w", err)
			}
		}
		line = password.last
	}
}

// turn sends data, copies the output without its empty lines, and returns what follows the marker.
func (s *shell) turn(out io.Writer, data []byte) (reply string, err error) {
	if s.broken != nil {
		return "", s.broken
	}
	_, _ = s.in.Write(data) // the output ends, too, and tells why
	for {
		line, err := s.out.ReadString('\n')
		if reply, ends := strings.CutPrefix(line, s.marker+" "); ends && err == nil {
			return strings.TrimSpace(reply), nil
		}
		if strings.TrimSpace(line) != "" {
			fmt.Fprint(out, line)
		}
		if err != nil {
			s.end()
			return "", s.broken
		}
	}
}

// run executes a line, which must not read the standard input.
func (s *shell) run(out io.Writer, line string) error {
	if strings.ContainsAny(line, "\n\x00") {
		return fmt.Errorf("%q has a line break", line)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	status, err := s.turn(out, []byte(line+"\n"))
	if err == nil && status != "0" {
		return exitStatus(status)
	}
	return err
}

// output is run for a short command whose output is a result, or else explains the error.
func (s *shell) output(line string) (string, error) { return s.slowOutput(line, 0) }

// slowOutput is output for a command that may wait for others for some time.
func (s *shell) slowOutput(line string, allowed time.Duration) (string, error) {
	defer s.watch(allowed)()
	var out strings.Builder
	err := s.run(&out, line)
	text := strings.TrimSpace(out.String())
	if errors.As(err, new(exitStatus)) && text != "" {
		return "", errors.New(text)
	}
	return text, err
}

// upload writes a file. All of the content is consumed even if that fails, or the shell would execute the rest.
func (s *shell) upload(path string, content []byte) error {
	stop := s.watch(0)
	defer func() { stop() }()
	s.mu.Lock()
	defer s.mu.Unlock()
	var said strings.Builder
	const receive = "echo %s ready; head -c %d | { cat >%s || { cat >/dev/null; false; }; }\n"
	status, err := s.turn(&said, fmt.Appendf(nil, receive, s.marker, len(content), command(path)))
	if status == "ready" {
		// A slow link is no silence: each piece counts as an answer. ssh buffers the last megabytes, which get as much time as all others.
		began := time.Now()
		for piece := range slices.Chunk(content, uploadPieceBytes) {
			_, _ = s.in.Write(piece) // the output ends, too, and tells why
			stop()
			stop = s.watch(0)
		}
		stop()
		stop = s.watch(time.Since(began))
		status, err = s.turn(&said, nil)
	}
	if err == nil && status != "0" {
		return fmt.Errorf("writing %s: %s", path, strings.TrimSpace(said.String()))
	}
	return err
}

// close returns when the shell has cleaned up.
func (s *shell) close() {
	defer s.watch(0)()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken == nil {
		s.end()
	}
}

func (s *shell) end() {
	const failureOfSSH = 255
	s.in.Close()
	_ = s.ssh.Wait() // see the exit status
	s.broken = errors.New("the ssh session has ended")
	if s.ssh.ProcessState.ExitCode() == failureOfSSH {
		s.broken = fmt.Errorf("%w: %s", ErrUnreachable, cmp.Or(strings.TrimSpace(s.stderr.String()), "the connection has ended"))
	}
}
