package sentineltest

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"

	"kvorum/client"
	"kvorum/resp"
	"kvorum/test/peer"
)

// List returns a reply that is a list of texts; nil if the server does not answer now.
func (s *Server) List(words ...string) []string {
	v, err := s.Do(words...)
	if err != nil {
		return nil
	}
	return texts(v)
}

func texts(v resp.Value) []string {
	var out []string
	for _, e := range v.Elems {
		out = append(out, string(e.Str))
	}
	return out
}

// Fields returns a reply that describes instances, such as that of SENTINEL REPLICAS: one map for
// each. It returns nil if the server does not answer now.
func (s *Server) Fields(words ...string) []map[string]string {
	v, err := s.Do(words...)
	if err != nil || len(v.Elems) == 0 {
		return nil
	}
	list := v.Elems
	if len(v.Elems[0].Elems) == 0 {
		list = []resp.Value{v} // one instance
	}
	out := make([]map[string]string, len(list))
	for i, e := range list {
		out[i] = client.Fields(e)
	}
	return out
}

// Info returns a field of INFO, or "".
func (s *Server) Info(field string) string { return client.ParseInfo(s.Ask("INFO"))[field] }

// Events are the messages of a Sentinel since Listen was called.
type Events struct {
	mu   sync.Mutex
	list []string
}

// Listen collects all events of a Sentinel until the test ends.
func (r *Ring) Listen(s *Server) *Events {
	r.T.Helper()
	c, err := s.Dial()
	if err != nil {
		r.T.Fatal(err)
	}
	if _, err := c.DoChecked("PSUBSCRIBE", "*"); err != nil {
		r.T.Fatal(err)
	}
	e, over := &Events{}, make(chan struct{})
	go func() {
		defer close(over)
		for {
			raw, err := c.Reply()
			if errors.Is(err, os.ErrDeadlineExceeded) {
				continue // nothing has happened for a while
			}
			if err != nil {
				return
			}
			v, err := peer.Parse(raw)
			if words := texts(v); err == nil && len(words) == 4 {
				e.mu.Lock()
				e.list = append(e.list, words[2]+" "+words[3])
				e.mu.Unlock()
			}
		}
	}()
	r.T.Cleanup(func() {
		c.Close()
		<-over
	})
	return e
}

// All returns the events so far, each as its name and its text.
func (e *Events) All() []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return append([]string(nil), e.list...)
}

// Missing returns the first of the wanted events that has not come, or not after those before it;
// "" if all have come in this order. Other events may be between them. A wanted event may leave out
// words at the end.
func (e *Events) Missing(want ...string) string {
	have := e.All()
	for _, w := range want {
		for {
			if len(have) == 0 {
				return w
			}
			first := have[0]
			have = have[1:]
			if strings.HasPrefix(first+" ", w+" ") {
				break
			}
		}
	}
	return ""
}

// Address returns "host port" as events name a server.
func (s *Server) Address() string { return fmt.Sprint(s.Host, " ", s.Port) }
