// Package coordinator talks to the stores in which Codis keeps its entries: ZooKeeper, etcd, or a directory.
//
//	Read   returns an entry, such as the one that names the dashboard
//	Keep   keeps an entry for as long as a proxy serves: clients of the library Jodis find their proxies by such entries
//
// Only the few requests that this takes are implemented: those of ZooKeeper's protocol, and of version 2 of etcd's.
//
// The package must not know what an entry means.
package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"kvorum/base/logx"
)

// The values of Options.Kind.
const (
	ZooKeeper  = "zookeeper"
	Etcd       = "etcd"
	Filesystem = "filesystem" // only for Read
)

// Options name a store.
type Options struct {
	Kind      string // any word but Etcd and Filesystem means ZooKeeper
	Addresses string // HOST:PORT of the servers, with commas between them; for Filesystem the directory
	Auth      string // USER:PASSWORD, or ""
	// Timeout is how long a kept entry outlives a process that is silent; 0 means timeoutDefault.
	Timeout time.Duration
}

const timeoutDefault = 5 * time.Second

// IsAuth reports whether a text has the form USER:PASSWORD.
func IsAuth(text string) bool { return strings.IndexByte(text, ':') > 0 }

// store is a client of one kind of store, for one entry.
type store interface {
	// read returns the entry as a server has it, or errNoEntry.
	read(address string) ([]byte, error)
	// renew makes the entry at a server, also after somebody has deleted it, or keeps it from expiring.
	renew(address string) error
	// remove deletes the entry, by way of the server that has renewed it last.
	remove(address string) error
	// every returns how often renew has to be called.
	every() time.Duration
}

var errNoEntry = errors.New("there is no such entry")

// open returns the client for an entry, which has the given data if it is kept, and the addresses of the servers.
func (o Options) open(path string, data []byte) (store, []string) {
	o.Timeout = cmp.Or(o.Timeout, timeoutDefault)
	addresses := strings.Split(strings.ReplaceAll(o.Addresses, " ", ""), ",")
	if o.Kind == Etcd {
		return &etcd{Options: o, path: path, data: data}, addresses
	}
	return &zooKeeper{Options: o, path: path, data: data}, addresses
}

// Read returns an entry. It asks the servers one after the other until one has the entry.
func Read(o Options, path string) ([]byte, error) {
	if o.Kind == Filesystem { // Codis replaces a file by renaming another one, so reading needs no lock
		return os.ReadFile(filepath.Join(o.Addresses, "data", path))
	}
	s, addresses := o.open(path, nil)
	var problems []string
	for _, address := range addresses {
		data, err := s.read(address)
		if err == nil {
			return data, nil
		}
		problems = append(problems, fmt.Sprintf("%s at %s: %s", o.Kind, address, logx.Reason(err)))
	}
	return nil, errors.New(strings.Join(problems, "; "))
}

// Keep keeps an entry until ctx ends, and then deletes it.
func Keep(ctx context.Context, o Options, path string, data []byte, log *logx.Logger) {
	const retryAfter = 200 * time.Millisecond
	s, addresses := o.open(path, data)
	for at, failures, kept := 0, 0, false; ; {
		address, pause := addresses[at%len(addresses)], retryAfter
		if err := s.renew(address); err != nil {
			at, failures, kept = at+1, failures+1, false
			if failures <= len(addresses) {
				log.Warningf("Jodis: %s at %s does not take the entry %s: %s", o.Kind, address, path, logx.Reason(err))
			}
		} else {
			pause, failures = s.every(), 0
			if !kept {
				kept = true
				log.Noticef("Jodis: %s at %s has the entry %s", o.Kind, address, path)
			}
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			if err := s.remove(address); err != nil && kept {
				log.Warningf("Jodis: the entry %s stays until it expires: %s", path, logx.Reason(err))
			}
			return
		}
	}
}

const (
	checkEvery      = time.Second     // longest time until a deleted entry is noticed
	exchangeMax     = 3 * time.Second // longest wait for a server
	messageBytesMax = 1 << 20         // bytes of the longest reply
)
