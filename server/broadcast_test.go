package server_test

import (
	"strconv"
	"strings"
	"sync"
	"testing"

	"kvorum/netloop"
	"kvorum/resp"
	"kvorum/server/servertest"
)

// publishAll publishes messages in one pipeline, on each of the channels in turn.
func publishAll(c *servertest.Conn, messages []string, channels ...string) {
	var requests []byte
	for i, message := range messages {
		requests = resp.AppendCommand(requests, []byte("PUBLISH"), []byte(channels[i%len(channels)]), []byte(message))
	}
	c.Write(requests)
	for range messages {
		c.Read()
	}
}

func numberedMessages(count, size int) (messages []string) {
	for i := range count {
		messages = append(messages, strconv.Itoa(i)+strings.Repeat("x", size))
	}
	return messages
}

// audience subscribes clients of both protocols to the channels a and b.
func audience(t *testing.T, s *servertest.Instance, count int) (list []*servertest.Conn) {
	for i := range count {
		c := s.Dial()
		c.Do("HELLO", strconv.Itoa(2+i%2))
		subscribe(t, c, "SUBSCRIBE", "a")
		subscribe(t, c, "SUBSCRIBE", "b")
		list = append(list, c)
	}
	return list
}

func TestMessagesOfAPipelineShareAWrite(t *testing.T) {
	t.Parallel()
	for _, channels := range [][]string{{"a"}, {"a", "b"}} {
		g := startHeldGroup(t)
		for name, s := range map[string]*servertest.Instance{"alone": servertest.Start(t, "io-threads 1"), "in a group": g.Instance} {
			readers, c, messages := audience(t, s, 200), s.Dial(), numberedMessages(60, 100)
			writes := func() int { n, _ := strconv.Atoi(c.Info("total_writes_processed")); return n }
			before := writes()
			publishAll(c, messages, channels...)
			for _, r := range readers {
				for _, message := range messages {
					wantMessage(t, r, message)
				}
			}
			if each := (writes() - before) / len(readers); each > len(messages)/4 {
				t.Errorf("%s, channels %q: %d writes for each subscriber", name, channels, each)
			}
		}
	}
}

// The loop delivers these messages over many rounds, and the last subscriber's request comes in between.
func TestReplyFollowsABroadcastThatIsUnderWay(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, "io-threads 1")
	readers, messages := audience(t, s, 300), numberedMessages(400, 10)
	publishAll(s.Dial(), messages, "a", "b")
	last := readers[len(readers)-1]
	last.Send("PING")
	for _, message := range messages {
		wantMessage(t, last, message)
	}
	if v := last.Read(); v.Text() != "+PONG" {
		t.Errorf("PING: %s", v.Text())
	}
}

// A publisher is faster than a loop that writes each message to many sockets. Its messages must not pile up.
func TestPublisherWaitsForTheBroadcast(t *testing.T) {
	if !netloop.Blocks {
		t.Skip("the portable loop leaves its writes to goroutines")
	}
	t.Parallel()
	s := servertest.Start(t, "io-threads 1")
	readers, c, messages := audience(t, s, 200), s.Dial(), numberedMessages(24, 64<<10)
	var done sync.WaitGroup
	for _, r := range readers {
		done.Go(func() {
			for range messages {
				if _, err := r.TryRead(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	writes := func() int { n, _ := strconv.Atoi(c.Info("total_writes_processed")); return n }
	before := writes()
	publishAll(c, messages, "a")
	if during := writes() - before; during < len(readers) {
		t.Errorf("the publisher has finished after %d writes", during)
	}
	done.Wait()
}
