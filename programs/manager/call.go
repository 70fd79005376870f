package manager

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"kvorum/client"
	"kvorum/resp"
)

// countRequests returns requests for the number of keys of count slots from first on.
func countRequests(first, count int) []byte {
	var b []byte
	for i := range count {
		b = resp.AppendCommandStrings(b, "CLUSTER", "COUNTKEYSINSLOT", strconv.Itoa(first+i))
	}
	return b
}

// call is the command of this name: it sends a command to all nodes.
func (s *session) call(words []string) error {
	if err := s.openFrom(words[0]); err != nil {
		return err
	}
	if !s.dryRun {
		s.step(">>> Calling")
		s.printf(" %s\n", strings.Join(words[1:], " "))
	}
	for _, n := range s.nodes {
		if s.onlyMasters && n.MasterID != "" || s.onlyReplicas && n.MasterID == "" {
			continue
		}
		if s.dryRun {
			s.wouldDo("%s would get %s", n.address(), strings.Join(words[1:], " "))
			continue
		}
		v, err := n.conn.Conn.Do(words[1:]...) // an error is shown as any other reply
		if err != nil {
			s.printf("%s: Failed!\n", n.address())
			continue
		}
		s.printf("%s: %s\n", n.address(), rawText(&v))
	}
	return nil
}

// rawText returns a reply as redis-cli prints it where output does not go to a terminal.
func rawText(v *resp.Value) string {
	switch {
	case v.Null:
		return ""
	case v.Type == ':':
		return strconv.FormatInt(v.Int, 10)
	case v.Type == '-' || v.Type == '!':
		return string(v.Str) + "\n"
	case v.Type == '*' || v.Type == '~' || v.Type == '>' || v.Type == '%':
		parts := make([]string, len(v.Elems))
		for i := range v.Elems {
			parts[i] = rawText(&v.Elems[i])
		}
		return strings.Join(parts, "\n")
	case v.Type == '#':
		return strconv.FormatBool(v.Int == 1)
	}
	return string(v.Str)
}

// leastNodeTimeout is the smallest timeout that set-timeout accepts, in milliseconds.
const leastNodeTimeout = 100

// setTimeout is the command set-timeout.
func (s *session) setTimeout(words []string) error {
	first, err := parseAddress(words[0])
	if err != nil {
		return err
	}
	timeout, err := strconv.Atoi(words[1])
	if err != nil || timeout < leastNodeTimeout {
		return fmt.Errorf("Setting a node timeout of less than %d milliseconds is a bad idea.", leastNodeTimeout)
	}
	if err := s.open(first); err != nil {
		return err
	}
	s.step(">>> Reconfiguring node timeout in every cluster node...\n")
	good, bad := 0, 0
	for _, n := range s.nodes {
		if s.dryRun {
			s.wouldDo("%s would get the timeout.", n.address())
			continue
		}
		_, err := n.do("CONFIG", "SET", "cluster-node-timeout", strconv.Itoa(timeout))
		if err == nil {
			_, err = n.do("CONFIG", "REWRITE")
		}
		if err != nil {
			text := err.Error()
			if reply, ok := errors.AsType[*client.ReplyError](err); ok {
				text = reply.Text
			}
			s.bad("ERR setting node-timeout for %s: %s\n", n.address(), text)
			bad++
			continue
		}
		s.warn("*** New timeout set for %s\n", n.address())
		good++
	}
	if s.dryRun {
		return nil
	}
	s.step(">>> New node timeout set. %d OK, %d ERR.\n", good, bad)
	return nil
}
