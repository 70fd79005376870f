package ingest

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"kvorum/admin/wire"
	"kvorum/client"
	"kvorum/proxy/move"
)

// Stray is a key that an old server has although the proxies look for it on another one, which does not have it. An ejection, a change of
// the list of servers or a command with keys of several servers has put it there.
type Stray struct {
	Key      string
	DB       int
	At, Home *Server
}

// String returns the key and its two servers.
func (s Stray) String() string {
	return fmt.Sprintf("%s: on %s instead of %s", name{s.DB, strconv.Quote(s.Key)}, s.At.Name, s.Home.Name)
}

// connections are one connection to each of some servers.
type connections map[*Server]*reader

func (p *Pool) connect() (connections, error) { return dialAll(p.Servers) }

func dialAll(servers []*Server) (connections, error) {
	all := connections{}
	for _, s := range servers {
		r, err := s.dial()
		if err != nil {
			all.close()
			return nil, err
		}
		all[s] = r
	}
	return all, nil
}

func (all connections) close() {
	for _, r := range all {
		r.Close()
	}
}

// Strays returns the strays in some databases, in all if there are none. shadowed has the copies of keys that their home has, too.
func (p *Pool) Strays(databases []int) (strays, shadowed []Stray, err error) {
	conns, err := p.connect()
	if err != nil {
		return nil, nil, err
	}
	defer conns.close()
	p.shadowed = map[uint64]bool{}
	for _, at := range p.Servers {
		if err := conns[at].scanAll(func(db int, keys []string) error {
			foreign := map[*Server][]string{}
			for _, key := range keys {
				if home := p.Servers[p.Home([]byte(key))]; home != at && (databases == nil || slices.Contains(databases, db)) {
					foreign[home] = append(foreign[home], key)
				}
			}
			for home, keys := range foreign {
				if err := conns[home].use(db); err != nil {
					return err
				}
				there, err := conns[home].exist(keys)
				if err != nil {
					return err
				}
				for i, key := range keys {
					if there[i] {
						shadowed = append(shadowed, Stray{key, db, at, home})
						p.shadowed[name{db, key}.hash()] = true
					} else {
						strays = append(strays, Stray{key, db, at, home})
					}
				}
			}
			return nil
		}); err != nil {
			return nil, nil, err
		}
	}
	slices.SortStableFunc(strays, func(a, b Stray) int { return compareNames(name{a.DB, a.Key}, name{b.DB, b.Key}) })
	return slices.Compact(strays), shadowed, nil
}

// BringHome moves strays to the servers on which the proxies look for them. A key that is there by now stays as it is.
func (p *Pool) BringHome(strays []Stray) error {
	conns, err := p.connect()
	if err != nil {
		return err
	}
	defer conns.close()
	for _, s := range strays {
		at, home := conns[s.At], conns[s.Home]
		if err := errors.Join(at.use(s.DB), home.use(s.DB)); err != nil {
			return err
		}
		found, err := at.dump([]string{s.Key})
		if err != nil {
			return err
		}
		if found[0].value == nil {
			continue
		}
		ttl := int64(0)
		if found[0].expiresAt >= 0 {
			ttl = max(found[0].expiresAt-time.Now().UnixMilli(), 1)
		}
		_, err = home.Do("RESTORE", s.Key, strconv.FormatInt(ttl, 10), string(found[0].value))
		if client.IsReply(err, "BUSYKEY") {
			p.shadowed[name{s.DB, s.Key}.hash()] = true
			continue
		}
		if err == nil {
			_, err = at.Do("DEL", s.Key)
		}
		if err != nil {
			return wire.Failf("The key %s cannot be moved to the server that it hashes to: %w", s, err)
		}
		p.shadowed[name{s.DB, s.Key}.hash()] = false
	}
	return nil
}

// refusesStray reports whether a key of a server is not copied although nobody has agreed to leave such keys behind.
func (s *Server) refusesStray(key []byte) bool {
	return s.outdated != nil && !s.has(key) && !bytes.HasPrefix(key, []byte(move.WaitKeyPrefix))
}

// errNewStray returns the error for a key that a client has written, since the search for strays, on a server that it does not hash to.
func (s *Server) errNewStray(db int, key []byte) error {
	if shadowed, known := s.outdated[name{db, string(key)}.hash()]; known && !shadowed {
		return wire.Failf("A client uses the key %q on %s, from which --strays take has moved it to the server that it hashes to. "+
			"The key has two parts now, and another attempt would lose the newer one. Stop that client, which may use other moved keys, too. "+
			"Merge the parts by hand, and delete the one on %s.", key, s.Name, s.Name)
	}
	return wire.Failf("A client has written the key %q on %s, which it does not hash to, so it would stay behind. The cause is a script "+
		"that does not declare its keys, a command with keys of several servers, or a client that bypasses the proxies. "+
		"Stop that client and pass --strays take, or give up such keys with --strays leave.", key, s.Name)
}
