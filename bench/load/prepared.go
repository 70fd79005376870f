//go:build linux

package load

import (
	"bytes"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/resp"
)

// endMark is echoed at the end of each prepared pipeline.
const endMark = "end-of-pipeline"

const replyBuffer = 64 << 10

// Prepared is a load that leaves nearly all CPU time to the server: it sends the same pipelines again and again, and does not parse
// the replies. So it does not notice error replies.
type Prepared struct{ pipelines [][]byte }

// Add adds a pipeline, whose replies must fit into the server's output buffer.
func (p *Prepared) Add(requests []byte) {
	p.pipelines = append(p.pipelines, resp.AppendCommandStrings(requests, "ECHO", endMark))
}

// Run sends the pipelines in closed loops, and returns how many were answered per second. The first of each connection is a warm-up.
func (p *Prepared) Run(addr string, conns int, duration time.Duration) (perSecond float64, err error) {
	all := make([]net.Conn, conns)
	for i := range all {
		if all[i], err = DialPlain(addr); err != nil {
			return 0, err
		}
		defer all[i].Close()
		_ = all[i].SetDeadline(time.Now().Add(duration + CommandTimeout)) // fails only if the exchange does
		if err = exchange(all[i], p.pipelines[0], make([]byte, replyBuffer)); err != nil {
			return 0, err
		}
	}

	var sent atomic.Int64
	var clients sync.WaitGroup
	errs, began := make([]error, conns), time.Now()
	for i, conn := range all {
		clients.Go(func() {
			buffer := make([]byte, replyBuffer)
			for errs[i] == nil && time.Since(began) < duration {
				errs[i] = exchange(conn, p.pipelines[int(sent.Add(1))%len(p.pipelines)], buffer)
			}
		})
	}
	clients.Wait()
	return float64(sent.Load()) / time.Since(began).Seconds(), errors.Join(errs...)
}

// exchange sends a pipeline, and reads up to the end of its replies.
func exchange(conn net.Conn, pipeline, buffer []byte) error {
	const end = endMark + "\r\n"
	_, err := conn.Write(pipeline)
	for have := 0; err == nil && !bytes.HasSuffix(buffer[:have], []byte(end)); {
		kept := copy(buffer, buffer[max(have-len(end), 0):have])
		have, err = conn.Read(buffer[kept:])
		have += kept
	}
	return err
}
