package process

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"kvorum/base/logx"
	"kvorum/config"
)

// syslogPaths are the sockets on which the system log may listen.
var syslogPaths = []string{"/dev/log", "/var/run/syslog", "/var/run/log"}

// syslogWait is how long a line may wait for a slow system log, so that the log does not block
// the server.
const syslogWait = 20 * time.Millisecond

// syslogger copies lines of the log to the system log. The Logger calls it with its mutex held,
// so calls never overlap.
//
// It writes datagrams itself because package log/syslog would wait for ever for a system log that
// does not read.
type syslogger struct {
	ident    string
	facility int
	paths    []string  // sockets to try in order
	conn     net.Conn  // nil: not connected
	retryAt  time.Time // no line is sent before this time
}

// retryAfter is the pause after the system log could not be reached or did not read.
const retryAfter = time.Second

var errNoSyslog = errors.New("no syslog daemon is listening")

// syslogSeverity are the numbers of the severities debug, info, notice and warning, indexed by
// logx.Level.
var syslogSeverity = [...]int{7, 6, 5, 4}

// syslogFacility returns the number of the facility that syslog-facility names.
func syslogFacility(word string) int {
	const user, local0 = 1, 16
	if n, ok := strings.CutPrefix(word, "local"); ok && len(n) == 1 {
		return local0 + int(n[0]-'0')
	}
	return user
}

// OpenSyslog copies the log to the system log if syslog-enabled is set. If the system log cannot
// be reached now, later lines try again.
func OpenSyslog(cfg *config.Config, log *logx.Logger) {
	if !cfg.Bool("syslog-enabled") {
		return
	}
	y := &syslogger{ident: cfg.String("syslog-ident"), facility: syslogFacility(cfg.Enum("syslog-facility")), paths: syslogPaths}
	log.SetCopy(y.send)
}

// send writes a line to the system log. A line that cannot be sent is lost.
func (y *syslogger) send(level logx.Level, message string) {
	now := time.Now()
	if now.Before(y.retryAt) || y.conn == nil && y.dial(now) != nil {
		return
	}
	line := fmt.Sprintf("<%d>%s %s[%d]: %s", y.facility<<3|syslogSeverity[min(max(level, 0), logx.LevelWarning)],
		now.Format(time.Stamp), y.ident, os.Getpid(), message)
	err := y.write(now, line)
	if err == nil {
		return
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		y.retryAt = now.Add(retryAfter) // the system log does not read: lines are lost for a while
		return
	}
	// The system log may have been restarted, so connect once more.
	_ = y.conn.Close() // the connection is broken, so an error does not matter
	y.conn = nil
	if y.dial(now) == nil {
		_ = y.write(now, line) // an error cannot be reported anywhere
	}
}

func (y *syslogger) write(now time.Time, line string) error {
	if err := y.conn.SetWriteDeadline(now.Add(syslogWait)); err != nil {
		return err
	}
	_, err := y.conn.Write([]byte(line))
	return err
}

func (y *syslogger) dial(now time.Time) error {
	for _, path := range y.paths {
		if conn, err := net.Dial("unixgram", path); err == nil {
			y.conn = conn
			return nil
		}
	}
	y.retryAt = now.Add(retryAfter)
	return errNoSyslog
}
