package admin

// Function libraries belong to no slot, so no slot migration is sure to bring them. A new shard gets them from loadFunctions: when
// add-node adds its master, as with redis-cli, and in any case before its first slot, whichever tool has made it join.

import (
	"errors"
	"slices"
	"strings"

	"kvorum/admin/wire"
	"kvorum/client"
	"kvorum/data/rdb"
	"kvorum/resp"
)

// prepareShards gives the targets that have no slots yet the libraries of their sources.
func (s *session) prepareShards(list []*transfer) error {
	for _, t := range list {
		err := s.prepareShard(t.from, t.to)
		if client.IsReply(err, "ERR", "NOPERM") { // waiting would not help, and the application may load them itself
			s.warn("*** Node %s may lack function libraries of %s: %s\n", t.to.address(), t.from.address(), client.Reason(err))
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (s *session) prepareShard(from, to *node) error {
	served, err := to.servedNow()
	if err != nil || served.Len() > 0 {
		return err
	}
	source, err := from.status()
	if err != nil || source.Libraries == 0 {
		return err
	}
	dump, err := from.do("FUNCTION", "DUMP")
	if err != nil {
		return err
	}
	return to.loadFunctions(dump.Str)
}

// loadFunctions adds the libraries of a FUNCTION DUMP. Those that the node has stay as they are.
func (n *node) loadFunctions(dump []byte) error {
	exists := func(err error) bool {
		return client.IsReply(err, "ERR Library") && strings.Contains(err.Error(), "already exists")
	}
	_, err := n.do("FUNCTION", "RESTORE", string(dump))
	if !exists(err) {
		return err
	}
	return rdb.EachFunction(dump, func(code []byte) error { // RESTORE loads all or none
		if _, err := n.do("FUNCTION", "LOAD", string(code)); !exists(err) {
			return err
		}
		return nil
	})
}

// copyFunctions gives a new master the functions that the cluster has. A replica gets them from its master.
func (s *session) copyFunctions(from, to *node) error {
	s.step(">>> Getting functions from cluster\n")
	functions, err := s.dumpFunctions(from)
	if reply, ok := errors.AsType[*client.ReplyError](err); ok {
		s.step(">>> Failed retrieving Functions from the cluster, skip this step as Redis version do not support function command (error = '%s')\n", reply.Text)
		return nil
	}
	if err != nil {
		return err
	}
	s.step(">>> Send FUNCTION LIST to %s to verify there is no functions in it\n", to.address())
	had, err := to.do("FUNCTION", "LIST")
	if err != nil {
		return err
	}
	if len(had.Elems) > 0 {
		return wire.Failf("New node already contains functions and can not be added to the cluster. Use FUNCTION FLUSH and try again.")
	}
	s.step(">>> Send FUNCTION RESTORE to %s\n", to.address())
	return to.loadFunctions(functions.Str)
}

// dumpFunctions asks first, and then the masters. An error reply says that the cluster has no such command for this user.
//
// COMPAT: add-node-functions: redis-cli takes any error for that, such as LOADING, and adds a master without the functions.
func (s *session) dumpFunctions(first *node) (dump resp.Value, err error) {
	withSlots := slices.DeleteFunc(s.masters(), func(n *node) bool { return n == first || n.Slots.Len() == 0 })
	for _, n := range append([]*node{first}, withSlots...) {
		dump, err = n.do("FUNCTION", "DUMP")
		if !client.IsReply(err) || client.IsReply(err, "ERR", "NOPERM") {
			return dump, err
		}
	}
	return dump, wire.Failf("No master can send the functions now (%s). The node was not added: repeat this command.", client.Reason(err))
}
