package cli

import (
	"fmt"
	"time"

	"kvorum/client"
	"kvorum/resp"
)

// connectAndPeek connects if there is no connection, and peeks.
func (s *session) connectAndPeek(key string) error {
	if err := s.revive(); err != nil {
		return err
	}
	return s.peek(key)
}

// peek prints what a key is: type, size, memory, time to live, and its first elements. Long values cost
// the server no more than short ones.
func (s *session) peek(key string) error {
	kind, err := s.follow([]string{"TYPE", key})
	if err != nil {
		return err
	}
	name := string(kind.Str)
	if kind.IsError() || name == "none" {
		if !kind.IsError() {
			kind = resp.Value{Type: '$', Null: true}
		}
		s.print(string(s.style.Append(nil, &kind)))
		return nil
	}
	v, known := client.KeyTypeOf(name)
	text := name
	if known {
		n, err := s.follow(v.LengthFor(key))
		if err != nil {
			return err
		}
		text += fmt.Sprintf(", %d %s", n.Int, v.Unit)
	}
	if n, err := s.follow([]string{"MEMORY", "USAGE", key}); err != nil {
		return err
	} else if n.Type == ':' {
		text += fmt.Sprintf(", %d bytes of memory", n.Int)
	}
	ttl, err := s.follow([]string{"PTTL", key})
	if err != nil {
		return err
	}
	if ttl.Int >= 0 {
		text += ", expires in " + (time.Duration(ttl.Int) * time.Millisecond).Round(time.Second/10).String()
	}
	s.print(text + "\n")
	if !known {
		return nil
	}
	words := v.Sample.For(key)
	some, err := s.follow(words)
	if err != nil {
		return err
	}
	if some.Type == '*' && len(some.Elems) == 2 && words[0] == v.Scan {
		some = some.Elems[1] // behind the cursor of a SCAN
	}
	limit := client.SampleElements
	if v.Pairs || v.Sketch {
		limit *= 2
		if some.Type == '*' && len(some.Elems) > 0 && some.Elems[0].Type != '*' {
			some.Type = '%'
		}
	}
	some.Elems = some.Elems[:min(len(some.Elems), limit)]
	s.print(string(s.style.Append(nil, &some)))
	return nil
}
