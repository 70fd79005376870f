package child

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"
)

const waitTimeout = time.Minute

// start runs a shell script and waits until it has printed "ready".
func start(t *testing.T, script string) (*Process, *Log) {
	t.Helper()
	log := &Log{}
	p, err := Start(exec.Command("sh", "-c", script), log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Kill() }) // fails if the process has ended
	err = p.Await(context.Background(), waitTimeout, func() error {
		if !strings.Contains(log.Text(), "ready") {
			return errors.New("not ready")
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return p, log
}

func TestProcessEndsInOrder(t *testing.T) {
	p, _ := start(t, `trap 'exit 7' TERM; echo ready; while :; do sleep 0.01; done`)
	if forced := p.End(waitTimeout, false); forced || p.Alive() || p.ExitCode() != 7 {
		t.Errorf("forced %v, alive %v, status %d", forced, p.Alive(), p.ExitCode())
	}
}

func TestProcessThatIgnoresTheSignalIsKilled(t *testing.T) {
	p, _ := start(t, `trap '' TERM; echo ready; while :; do sleep 0.01; done`)
	if forced := p.End(time.Millisecond, false); !forced || p.Alive() {
		t.Errorf("forced %v, alive %v", forced, p.Alive())
	}
}

// A server that writes its first log refuses to end, and says so.
func TestSignalIsRepeatedWhileTheFirstLogIsWritten(t *testing.T) {
	p, log := start(t, `trap 'if [ -n "$n" ]; then exit 0; fi; n=1; echo "Writing initial AOF, can'"'"'t exit."' TERM
		echo ready; while :; do sleep 0.01; done`)
	if p.End(waitTimeout, false) {
		t.Errorf("the process had to be killed: %s", log.Tail())
	}
}

func TestAwaitReportsWhatAnEndedProcessHasPrinted(t *testing.T) {
	log := &Log{}
	p, err := Start(exec.Command("sh", "-c", "echo bad directive; exit 1"), log)
	if err != nil {
		t.Fatal(err)
	}
	err = p.Await(context.Background(), waitTimeout, func() error { return errors.New("no reply") })
	if err == nil || !strings.Contains(err.Error(), "bad directive") || !strings.Contains(err.Error(), "no reply") {
		t.Errorf("error %v", err)
	}
}

func TestLogKeepsBeginningEndAndPanic(t *testing.T) {
	l := &Log{}
	write := func(text string) {
		if _, err := l.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	write("begin\n")
	for range 8 * logPart / 100 {
		write(strings.Repeat("x", 99) + "\n")
	}
	write("end")
	if text := l.Text(); !strings.HasPrefix(text, "begin") || !strings.HasSuffix(text, "end") || len(text) > 3*logPart {
		t.Errorf("%d bytes, from %.10q", len(text), text)
	}
	if tail := l.Tail(); len(tail) != tailSize || !strings.HasSuffix(tail, "end") {
		t.Errorf("the tail has %d bytes", len(tail))
	}
	write("panic: here\n" + strings.Repeat("stack\n", tailSize))
	if tail := l.Tail(); !strings.HasPrefix(tail, "panic: here") {
		t.Errorf("the tail begins with %.20q", tail)
	}
}

func TestReservedPortIsFreeForAServerOnly(t *testing.T) {
	port, release, err := ReservePort()
	if err != nil {
		t.Fatal(err)
	}
	for range 2 { // also after a restart
		l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port))
		if err != nil {
			t.Fatal(err)
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if err := release(); err != nil {
		t.Error(err)
	}
}

func TestPausedProcessStandsStill(t *testing.T) {
	p, _ := start(t, "echo ready; while :; do :; done")
	if err := Pause(p.Pid()); err != nil || runs(p.Pid()) {
		t.Fatalf("the process runs on: %v", err)
	}
}

// The process prints a line and then answers on another pipe, as a server logs and then replies.
func TestLogHasWhatWasPrintedBeforeAReply(t *testing.T) {
	cmd, log := exec.Command("sh", "-c", `while read n; do echo "line $n."; echo >&3; done`), &Log{}
	requests, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	replies, theirEnd, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer replies.Close()
	cmd.ExtraFiles = []*os.File{theirEnd}
	p, err := Start(cmd, log)
	if err = errors.Join(err, theirEnd.Close()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Kill() }) // fails if the process has ended
	for n := range 2000 {
		if _, err = fmt.Fprintln(requests, n); err == nil {
			_, err = replies.Read(make([]byte, 1))
		}
		if err != nil || !strings.HasSuffix(log.Text(), fmt.Sprintf("line %d.\n", n)) {
			t.Fatalf("the log lacks line %d; error %v", n, err)
		}
	}
}
