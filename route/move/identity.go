package move

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"kvorum/client"
	"kvorum/route/place"
)

// A record is found by the name of its pool, and unrelated pools often have the same name. So whoever finds a record also checks that it
// is about the same servers. No single property tells this: addresses are spelled in several ways and change, names such as server1 are
// common, and a run_id ends with its process. The evidence counts in this order:
//
//	an address that the import, or a proxy that followed the record, has used     the same pool
//	no common server name (names decide where keys are)                           another pool
//	this proxy has followed the record before                                     the same pool, at new addresses
//	the record has no Origin (written by version 4044435a)                        the same pool: names are all that it has
//	the run_ids of the servers                                                    decide the rest

// Origin is what the import has recorded about the pool. It is stored next to the entry, not in it: proxies of version 4044435a rewrite
// the entry, and drop the fields that they do not know.
type Origin struct {
	ID        string   `json:"id"`        // equal for attempts that may have left keys to each other; "" in records of version 4044435a
	Addresses []string `json:"addresses"` // Identity.Addresses of the import and of the proxies
	RunIDs    []string `json:"run_ids"`
	Shared    bool     `json:"shared,omitempty"` // the cluster had keys that are not the pool's
}

// Identity is what a proxy or the import knows about its pool without asking a server.
type Identity struct {
	Names     []string // names of the old servers
	Addresses []string
	Proxies   []string // names of proxies that certainly belong to the pool
	Renames   bool     // the servers may all have other names by now, as after promotions in Codis
}

// IdentityOf returns the identity of a pool of twemproxy. A master that Sentinels may replace is identified by its name at the Sentinels.
func IdentityOf(servers []place.Server, sentinels []string) (id Identity) {
	for _, s := range servers {
		id.Names = append(id.Names, s.Name)
		for _, sentinel := range sentinels {
			id.Addresses = append(id.Addresses, s.Name+"@"+sentinel)
		}
		if len(sentinels) == 0 {
			id.Addresses = append(id.Addresses, client.Address(s.Host, s.Port))
		}
	}
	return id
}

// Overlap reports whether two lists have a common element. Pools share no server, so one is enough.
func Overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(s string) bool { return slices.Contains(b, s) })
}

// ErrUnidentified says that only the old servers could tell whose record it is, and that none answers.
var ErrUnidentified = errors.New("the migration record has the same server names but other addresses, and no old server answers to tell whether it is this pool's")

// Describes reports whether an entry, which must have a step, is about the pool with an identity. runIDs is called only if nothing else decides.
func (s *Store) Describes(e Entry, id Identity, runIDs func() []string) (bool, error) {
	if Overlap(id.Addresses, e.Origin.Addresses) || len(e.Servers) == 0 {
		return true, nil
	}
	reports, err := s.Reports()
	if err != nil {
		return false, err
	}
	followed := false
	for proxy, r := range reports {
		if r.Seen == "" { // proxies of other pools report, too, but follow no entry
			continue
		}
		if Overlap(id.Addresses, r.Addresses) {
			return true, nil
		}
		followed = followed || slices.Contains(id.Proxies, proxy)
	}
	sameNames := Overlap(id.Names, slices.Collect(maps.Keys(e.Servers)))
	switch {
	case !sameNames:
		return followed && id.Renames, nil
	case followed, e.Origin.ID == "":
		return true, nil
	}
	running := runIDs()
	if len(running) == 0 {
		return false, ErrUnidentified
	}
	return Overlap(running, e.Origin.RunIDs), nil
}

// DescribeServers returns the old servers of an entry for a message: their addresses if they are known, else their names.
func (e Entry) DescribeServers() string {
	const shown = 4
	list := e.Origin.Addresses
	if len(list) == 0 {
		list = slices.Sorted(maps.Keys(e.Servers))
	}
	if len(list) > shown {
		return strings.Join(list[:shown], ", ") + " and others"
	}
	return strings.Join(list, ", ")
}

// subject returns a text that changes whenever Describes may have another result for the same pool.
func (e Entry) subject() string { return fmt.Sprint(e.Origin, slices.Sorted(maps.Keys(e.Servers))) }

// RunIDs returns the run_id of each server that answers. All are asked at the same time.
func RunIDs[S any](servers []S, dial func(S) (*client.Conn, error)) []string {
	all := make([]string, len(servers))
	var wg sync.WaitGroup
	for i, s := range servers {
		wg.Go(func() {
			if c, err := dial(s); err == nil {
				defer c.Close()
				all[i] = runIDOf(c)
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(all, func(id string) bool { return id == "" })
}

// runIDOf returns the run_id of a server, "" if the server does not tell it.
func runIDOf(c *client.Conn) string {
	v, _ := c.Do("INFO", "server") // an error has no fields
	return client.ParseInfo(string(v.Str))["run_id"]
}
