package up

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"kvorum/base/quote"
	"kvorum/process/child"
)

// A deployment in the background is the same program again, in a session of its own:
//
//	parent                            child
//	start child ------------------->  nodes start
//	copy to the terminal <-- fd 3 --  messages of the start
//	status 0 if <----------- fd 4 --  one byte: healthy; end of file: it has failed
//
// Later messages go to a file in the directory of the deployment.

const (
	// backgroundEnv marks the child.
	backgroundEnv = "KVORUM_UP_BACKGROUND"
	// directivesEnv has the child's directives, quoted. They may contain passwords, and every user can read a command line.
	directivesEnv = "KVORUM_UP_DIRECTIVES"
)

// inheritedDirectives returns the directives that detach has passed to this process.
func inheritedDirectives() []string {
	words, _ := quote.Words(os.Getenv(directivesEnv)) // detach has quoted them
	return words
}

func isBackground() bool { return os.Getenv(backgroundEnv) != "" }

// errBackground has no text of its own: the child has told the reason.
var errBackground = errors.New("the deployment failed to start")

// detach starts the child and waits until it is healthy. directives are the words after -- in the command line.
func detach(dir string, directives []string, out io.Writer) error {
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return err
	}
	log, err := os.OpenFile(filepath.Join(dir, ownLog), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	null, err := os.Open(os.DevNull)
	if err != nil {
		return err
	}
	defer null.Close()
	messages, messageWriter, err := os.Pipe()
	if err != nil {
		return err
	}
	defer messages.Close()
	healthy, report, err := os.Pipe()
	if err != nil {
		return errors.Join(err, messageWriter.Close())
	}
	defer healthy.Close()
	args := os.Args
	if at := slices.Index(args, "--"); at >= 0 {
		args = args[:at]
	}
	var quoted []byte
	for _, word := range directives {
		quoted = append(quote.Append(quoted, word), ' ')
	}
	path, err := child.Self()
	if err == nil {
		_, err = os.StartProcess(path, args, &os.ProcAttr{
			Env: append(os.Environ(), backgroundEnv+"=1", directivesEnv+"="+string(quoted)), Files: []*os.File{null, log, log, messageWriter, report},
			Sys: &syscall.SysProcAttr{Setsid: true},
		})
	}
	if err := errors.Join(err, messageWriter.Close(), report.Close()); err != nil {
		return err
	}
	if _, err := io.Copy(out, messages); err != nil {
		return err
	}
	if n, _ := healthy.Read(make([]byte, 1)); n == 0 { // the end of the file is the error
		return errBackground
	}
	return nil
}

// backgroundOutput returns where the child writes: to its log, and to the parent until ready is called.
func backgroundOutput(log io.Writer) (out io.Writer, ready func(healthy bool)) {
	const messages, report = 3, 4
	syscall.CloseOnExec(messages)
	syscall.CloseOnExec(report)
	messageWriter, done := os.NewFile(messages, "messages"), os.NewFile(report, "report")
	reported := false
	both := writerFunc(func(p []byte) (int, error) {
		if !reported {
			_, _ = messageWriter.Write(p) // the parent may have been killed; the log has the text, too
		}
		return log.Write(p)
	})
	return both, func(healthy bool) {
		if reported {
			return
		}
		reported = true
		if healthy {
			_, _ = done.Write([]byte{1}) // nobody may be waiting any more
		}
		_, _ = messageWriter.Close(), done.Close()
	}
}

type writerFunc func(p []byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }
