package probe

import (
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"kvorum/programs/cli/tool"
	"kvorum/programs/cmdline/link"
	"kvorum/resp"
)

const (
	lruBatch = 250 // requests per pipeline
	// lruAlpha makes a fifth of the keys get four fifths of the requests.
	lruAlpha = 6.2
	lruValue = 5 // bytes of a value
)

// LRU writes and reads keys numbered from 1 to keys, the popular ones more often, and prints for each
// second how many reads found their key. It shows how well a memory limit and its policy fit.
func LRU(t *tool.Tool, keys int64) error {
	if keys < 1 {
		return fmt.Errorf("--lru-test needs a number of keys, at least 1")
	}
	s, err := connect(t)
	if err != nil {
		return err
	}
	for {
		hits, misses := 0, 0
		for began := time.Now(); time.Since(began) < time.Second; {
			if _, _, err := s.batch(func(dst []byte) []byte {
				value := make([]byte, lruValue)
				for i := range value {
					value[i] = byte('A' + rand.IntN('z'-'A'))
				}
				return resp.AppendCommandStrings(dst, "SET", popularKey(keys), string(value))
			}); err != nil {
				return err
			}
			found, missing, err := s.batch(func(dst []byte) []byte { return resp.AppendCommandStrings(dst, "GET", popularKey(keys)) })
			if err != nil {
				return err
			}
			hits, misses = hits+found, misses+missing
		}
		all := float64(max(hits+misses, 1))
		t.Printf("%d Gets/sec | Hits: %d (%.2f%%) | Misses: %d (%.2f%%)\n", hits+misses, hits, float64(hits)/all*100, misses, float64(misses)/all*100)
		if err := t.Flush(); err != nil {
			return err
		}
	}
}

// batch sends one pipeline and counts replies that are values, and those that are none. Error replies
// go to standard error.
func (s *server) batch(request func(dst []byte) []byte) (values, none int, err error) {
	var out []byte
	for range lruBatch {
		out = request(out)
	}
	if err := s.node.Conn.Send(out); err != nil {
		return 0, 0, fmt.Errorf("Error: %s", link.Reason(err))
	}
	for range lruBatch {
		v, err := s.node.Conn.Read()
		switch {
		case err != nil:
			return 0, 0, fmt.Errorf("Error: %s", link.Reason(err))
		case v.IsError():
			fmt.Fprintf(s.Err, "%s\n", v.Str)
		case v.Null:
			none++
		default:
			values++
		}
	}
	return values, none, nil
}

// popularKey returns the name of one of n keys by a power law: higher numbers are rare.
func popularKey(n int64) string {
	top := math.Pow(float64(n+1), lruAlpha+1)
	at := math.Pow((top-1)*rand.Float64()+1, 1/(lruAlpha+1))
	return fmt.Sprintf("lru:%d", n-int64(at)+1)
}
