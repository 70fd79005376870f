// Package logx writes the server's log in Redis's format.
//
//	9413:M 20 Nov 2026 10:03:12.415 * Ready to accept connections
//	│    │ │                        │ └ message, at most MessageBytesMax bytes
//	│    │ local time               └ level: . debug  - verbose  * notice  # warning
//	│    └ role: M master  S replica  C child  X Sentinel
//	└ process id
//
// SetFormat chooses other forms: logfmt, JSON, and other forms of the time.
//
// Lines go to standard output or to a file. The file is opened for each line, as in Redis: when
// log rotation has moved the file away, the next line begins a new file, and a disk that is full,
// stalled or gone costs lines but never the server.
//
// Who may call what: any goroutine, under any lock. A Logger takes its own mutex last and calls
// nothing but its writer and Options.Copy. A line costs a few system calls, so code that serves
// requests must not log at a level that is usually on.
//
// I1: a line is written in one call, so lines of several processes do not mix. I2: a line whose
// level is off costs one atomic load and no formatting. I3: the package has no global state; a
// program passes its Logger to all parts that log.
//
// The package must not return errors to its callers, rotate files, or know the configuration (the
// server maps directives to setters).
package logx

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Level is the importance of a line. As a setting it is the lowest level that is written.
type Level int32

// The levels; LevelNothing as a limit writes no line at all.
const (
	LevelDebug Level = iota
	LevelVerbose
	LevelNotice
	LevelWarning
	LevelNothing
)

var levelNames = [...]string{"debug", "verbose", "notice", "warning", "nothing"}

// levelMarks are the characters that stand for the levels in a line.
const levelMarks = ".-*#"

// String returns the word of the loglevel directive.
func (l Level) String() string {
	if l < 0 || int(l) >= len(levelNames) {
		return strconv.Itoa(int(l))
	}
	return levelNames[l]
}

// ParseLevel reads a word of the loglevel directive, in lower case.
func ParseLevel(word string) (level Level, ok bool) {
	for i, name := range levelNames {
		if name == word {
			return Level(i), true
		}
	}
	return 0, false
}

// Role is the role of the process, as shown in each line.
type Role byte

// The roles.
const (
	RoleMaster   Role = 'M'
	RoleReplica  Role = 'S'
	RoleChild    Role = 'C'
	RoleSentinel Role = 'X'
)

// MessageBytesMax is the longest message in bytes; longer ones are cut (Redis: LOG_MAX_LEN
// without its final zero byte).
const MessageBytesMax = 1023

// Options describe a Logger. The zero value logs every level to standard output, in the role of a
// master.
type Options struct {
	Path   string           // path of the file; "" for Stdout
	Level  Level            // lowest level that is written
	Role   Role             // 0 means RoleMaster
	PID    int              // 0 means this process
	Stdout io.Writer        // nil means os.Stdout
	Now    func() time.Time // nil means time.Now; lines show the time in the location of its result
	// Copy, if not nil, gets every line that is written, without time and role. It is used for
	// syslog. It is called with the Logger's mutex held.
	Copy func(level Level, message string)
}

// Logger writes lines. Create it with New; do not copy it.
type Logger struct {
	level atomic.Int32
	role  atomic.Int32
	file  fileQueue

	mu    sync.Mutex // guards the fields below
	opt   Options
	lines lineFormat
	times timeFormat
	line  []byte // buffer for one line, reused
	last  string // newest message of the level warning
	cause string // newest message of Causef
}

// New returns a Logger. It opens no file; Probe does.
func New(opt Options) *Logger {
	if opt.Role == 0 {
		opt.Role = RoleMaster
	}
	if opt.PID == 0 {
		opt.PID = os.Getpid()
	}
	if opt.Stdout == nil {
		opt.Stdout = os.Stdout
	}
	if opt.Now == nil {
		opt.Now = time.Now
	}
	l := &Logger{opt: opt}
	l.level.Store(int32(opt.Level))
	l.role.Store(int32(opt.Role))
	return l
}

// Enabled reports whether a line of this level is written.
func (l *Logger) Enabled(level Level) bool {
	return int32(level) >= l.level.Load() && level < LevelNothing
}

// Level returns the lowest level that is written.
func (l *Logger) Level() Level { return Level(l.level.Load()) }

// SetLevel changes the lowest level that is written.
func (l *Logger) SetLevel(level Level) { l.level.Store(int32(level)) }

// SetRole changes the role that lines show.
func (l *Logger) SetRole(role Role) { l.role.Store(int32(role)) }

// SetPath changes the path of the file; "" means standard output.
func (l *Logger) SetPath(path string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.opt.Path = path
}

// Path returns the path of the file, "" for standard output.
func (l *Logger) Path() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.opt.Path
}

// SetCopy changes Options.Copy; nil ends the copies.
func (l *Logger) SetCopy(copyTo func(level Level, message string)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.opt.Copy = copyTo
}

// Probe opens the file once, and creates it if needed, to find out at the start whether that
// works. The error is that of the system call, without path and operation.
func (l *Logger) Probe() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.opt.Path == "" {
		return nil
	}
	f, err := open(l.opt.Path)
	if err != nil {
		return Cause(err)
	}
	return Cause(f.Close())
}

// Debugf writes a line of level debug.
func (l *Logger) Debugf(format string, args ...any) { l.Logf(LevelDebug, format, args...) }

// Verbosef writes a line of level verbose.
func (l *Logger) Verbosef(format string, args ...any) { l.Logf(LevelVerbose, format, args...) }

// Noticef writes a line of level notice.
func (l *Logger) Noticef(format string, args ...any) { l.Logf(LevelNotice, format, args...) }

// Warningf writes a line of level warning.
func (l *Logger) Warningf(format string, args ...any) { l.Logf(LevelWarning, format, args...) }

// Logf writes a line, if its level is on. The message is cut at
// MessageBytesMax bytes.
func (l *Logger) Logf(level Level, format string, args ...any) {
	if !l.Enabled(level) {
		return
	}
	message := fmt.Sprintf(format, args...)
	if len(message) > MessageBytesMax {
		message = message[:MessageBytesMax]
	}
	l.Log(level, message)
}

// Log writes a line of any length, if its level is on.
func (l *Logger) Log(level Level, message string) {
	if !l.Enabled(level) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.appendLine(l.line[:0], level, message)
	l.write(b)
	l.keep(b)
	if level == LevelWarning {
		l.last = message
	}
	if l.opt.Copy != nil {
		l.opt.Copy(level, message)
	}
}

// LoggedError is an error whose reason is in an earlier line of the log.
type LoggedError struct {
	Text   string // in Redis's words, which say no more than that something has failed
	Reason string // the earlier line
}

// Error returns the text without the reason.
func (e *LoggedError) Error() string { return e.Text }

// Causef writes a line of the level warning that is the reason of an error, whatever other warnings follow.
func (l *Logger) Causef(format string, args ...any) {
	l.Warningf(format, args...)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cause = l.last
}

// Logged returns an error whose reason is the line of the last Causef, or else the newest line of the level warning.
func (l *Logger) Logged(text string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	reason := l.cause
	l.cause = ""
	if reason == "" {
		reason = l.last
	}
	return &LoggedError{Text: text, Reason: reason}
}

// Signal writes a line about a signal, if its level is on, in the form that Redis's signal
// handlers use: PID:signal-handler (Unix time) message. In Redis they cannot compute the date.
func (l *Logger) Signal(level Level, message string) {
	if !l.Enabled(level) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.line[:0]
	if l.lines == lineLegacy {
		b = strconv.AppendInt(b, int64(l.opt.PID), 10)
		b = append(b, ":signal-handler ("...)
		b = strconv.AppendInt(b, l.opt.Now().Unix(), 10)
		b = append(append(append(b, ") "...), message...), '\n')
	} else {
		b = l.appendLine(b, level, message)
	}
	l.write(b)
	l.keep(b)
	if l.opt.Copy != nil {
		l.opt.Copy(level, message)
	}
}

// Raw writes text without time and line end, if its level is on: crash reports and the logo.
// Options.Copy gets the lines of text one by one, without the empty ones.
func (l *Logger) Raw(level Level, text string) {
	if !l.Enabled(level) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	b := append(l.line[:0], text...)
	l.write(b)
	l.keep(b)
	if l.opt.Copy == nil {
		return
	}
	for line := range strings.SplitSeq(text, "\n") {
		if line != "" {
			l.opt.Copy(level, line)
		}
	}
}

// keep keeps the buffer of a line for the next one, unless a long text has made it large.
func (l *Logger) keep(b []byte) {
	if cap(b) <= 4*MessageBytesMax {
		l.line = b[:0]
	}
}

// write writes b to the file or to standard output. If that fails the line is lost: there is
// nowhere else to report it.
func (l *Logger) write(b []byte) {
	if l.opt.Path == "" {
		_, _ = l.opt.Stdout.Write(b) // a failure cannot be reported anywhere
		return
	}
	l.file.write(l.opt.Path, b)
}
