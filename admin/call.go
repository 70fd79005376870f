package admin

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

// run sends a command to all nodes.
func (op Call) run(s *session) error {
	if err := s.openFrom(op.Node); err != nil {
		return err
	}
	s.includeStandbys()
	if !s.DryRun {
		s.step(">>> Calling")
		s.printf(" %s\n", strings.Join(op.Command, " "))
	}
	for _, n := range s.nodes {
		if op.OnlyMasters && n.MasterID != "" || op.OnlyReplicas && n.MasterID == "" {
			continue
		}
		if s.DryRun {
			s.wouldDo("%s would get %s", n.address(), strings.Join(op.Command, " "))
			continue
		}
		v, err := n.conn.Conn.Do(op.Command...) // an error is shown as any other reply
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

// nodeTimeoutMin is the smallest timeout that set-timeout accepts, in milliseconds.
const nodeTimeoutMin = 100

// run sets the timeout on each node, and rewrites its configuration file.
func (op SetTimeout) run(s *session) error {
	first, err := parseAddress(op.Node)
	if err != nil {
		return err
	}
	if op.TimeoutMs < nodeTimeoutMin {
		return fmt.Errorf("Setting a node timeout of less than %d milliseconds is a bad idea.", nodeTimeoutMin)
	}
	if err := s.open(first); err != nil {
		return err
	}
	s.includeStandbys()
	s.step(">>> Reconfiguring node timeout in every cluster node...\n")
	good, bad := 0, 0
	for _, n := range s.nodes {
		if s.DryRun {
			s.wouldDo("%s would get the timeout.", n.address())
			continue
		}
		_, err := n.do("CONFIG", "SET", "cluster-node-timeout", strconv.Itoa(op.TimeoutMs))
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
	if s.DryRun {
		return nil
	}
	s.step(">>> New node timeout set. %d OK, %d ERR.\n", good, bad)
	return nil
}
