//go:build portable

package lab

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"kvorum/client/resolve"
	"kvorum/programs/manager"
	"kvorum/programs/shared"
	"kvorum/programs/status"
	"kvorum/programs/verify"
	"kvorum/resp"
	"kvorum/server"
)

// The tools use the network of their process, and the process of the test is the operator's workstation. So nothing in a lab can reach
// a real network, and a service that forgets to pass its own on is noticed.

type tools struct {
	running atomic.Int32
	hook    atomic.Pointer[func(command []string)]
}

func (l *Lab) addWorkstation() {
	p := l.network.Add("operator.test").Start()
	p.BeforeWrite = func(data []byte) {
		if l.tools.running.Load() == 0 {
			l.Errorf("a service has a connection from resolve.Default")
		}
		l.toolSends(data)
	}
	l.T.Cleanup(p.Kill)
	resolve.Default = resolve.On(p)
}

// Tool runs kvorum status, cluster, shared or verify with the administrator's connection file, and answers its questions with yes.
// An exit status other than 0 is an error.
func (l *Lab) Tool(format string, args ...any) (output string, err error) {
	line := fmt.Sprintf(format, args...)
	l.Note("kvorum %s", line)
	l.tools.running.Add(1)
	defer time.AfterFunc(time.Second, func() { l.tools.running.Add(-1) }) // some connections are closed in the background

	var text strings.Builder
	out, in, exit := io.MultiWriter(&text, l.logOf("operator")), strings.NewReader(strings.Repeat("yes\n", 10)), 0
	switch words := strings.Fields(line); words[0] {
	case "status":
		exit = status.Main(words[1:], server.Version, out, out)
	case "cluster":
		exit = manager.MainWithoutSignals(words[1:], in, out, out)
	case "shared":
		exit = shared.Main(words[1:], server.Version, in, out, out)
	case "verify":
		exit = verify.Run(context.Background(), words[1:], server.Version, out, out)
	default:
		l.T.Fatalf("the lab has no tool %s", words[0])
	}
	if exit != 0 {
		err = fmt.Errorf("kvorum %s: exit status %d\n%s", line, exit, &text)
	}
	return text.String(), err
}

// BeforeCommand has a function called before each command that a tool or kvorum host sends, on the sender's goroutine. It needs a
// deployment with --no-tls.
func (l *Lab) BeforeCommand(hook func(command []string)) { l.tools.hook.Store(&hook) }

func (l *Lab) toolSends(data []byte) {
	hook := l.tools.hook.Load()
	if hook == nil {
		return
	}
	requests := resp.NewReplyReader(bufio.NewReader(bytes.NewReader(data)))
	for {
		request, err := requests.Read()
		if err != nil || len(request.Elems) == 0 {
			return
		}
		var command []string
		for _, word := range request.Elems {
			command = append(command, string(word.Str))
		}
		(*hook)(command)
	}
}
