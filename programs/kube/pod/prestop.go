package pod

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"kvorum/client"
	"kvorum/programs/kube/health"
)

// endingSocket returns the path of the socket on which the hook preStop tells the server's process that the pod ends.
func endingSocket() string { return os.Getenv(health.NoteVariable) + ".ending" }

// ending is the role "ending". Kubernetes runs it before it ends a master with a stand-in, that stand-in, a server among Sentinels,
// or a node of a cluster.
func ending(args []string) error {
	seconds, err := strconv.Atoi(strings.Join(args, " "))
	if err != nil || seconds < 0 {
		return errors.New("usage: kvorum pod ending SECONDS")
	}
	conn, err := client.Dialer{Network: "unix"}.Connect(context.Background(), endingSocket())
	if err != nil {
		return nil // the server has not started, or has no work to do before its end
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(time.Duration(seconds) * time.Second)); err != nil {
		return err
	}
	_, _ = io.Copy(io.Discard, conn) // the server ends now, whether its work is done or the time is over
	return nil
}

// awaitEnding returns a context that is done when the pod begins to end. The data server gets SIGTERM after the call of release,
// or when the time of the hook is over.
func awaitEnding() (ctx context.Context, release func(), err error) {
	_ = os.Remove(endingSocket()) // an earlier container of the pod may have left the socket
	l, err := net.Listen("unix", endingSocket())
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	released := make(chan struct{})
	go func() {
		defer l.Close()
		if hook, err := l.Accept(); err == nil {
			defer hook.Close()
			cancel()
			<-released
		}
	}()
	return ctx, func() { cancel(); close(released) }, nil
}

// whenEnding calls work when the pod begins to end. The data server gets SIGTERM after that, or when the time of the hook is over.
func whenEnding(work func()) error {
	ending, release, err := awaitEnding()
	if err != nil {
		return err
	}
	go func() {
		defer release()
		<-ending.Done()
		work()
	}()
	return nil
}
