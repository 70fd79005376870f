// Package jodis keeps an entry in ZooKeeper or etcd for as long as a proxy serves: clients of the library Jodis find their proxies by
// such entries. An entry disappears by itself when its process has been silent for the timeout.
//
// Only the few requests that this takes are implemented: those of ZooKeeper's protocol, and of version 2 of etcd's.
//
// The package must not know what an entry means.
package jodis

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"kvorum/base/logx"
)

// Options say where the entry is kept.
type Options struct {
	Kind      string // zookeeper, zk or etcd
	Addresses string // HOST:PORT of the servers, with commas between them
	Auth      string // USER:PASSWORD, or ""
	Timeout   time.Duration
}

// Check returns what is wrong with the options, in the words of proxy.toml.
func (o *Options) Check() error {
	if o.Kind != "zookeeper" && o.Kind != "zk" && o.Kind != "etcd" {
		return fmt.Errorf("jodis_name is %q: with jodis_addr it must be zookeeper or etcd", o.Kind)
	}
	if user, _, ok := strings.Cut(o.Auth, ":"); o.Auth != "" && (!ok || user == "") {
		return errors.New("jodis_auth must be USER:PASSWORD")
	}
	return nil
}

// store is a client of one kind of store, for one entry.
type store interface {
	// renew makes the entry at a server, or keeps it from expiring.
	renew(address string) error
	// remove deletes the entry, by way of the server that has renewed it last.
	remove(address string) error
	// every returns how often renew has to be called.
	every() time.Duration
}

// Keep keeps an entry until ctx ends, and then deletes it.
func Keep(ctx context.Context, o Options, path string, data []byte, log *logx.Logger) {
	const timeoutDefault, retryAfter = 5 * time.Second, 200 * time.Millisecond
	if o.Timeout <= 0 {
		o.Timeout = timeoutDefault
	}
	var s store = &zooKeeper{Options: o, path: path, data: data}
	if o.Kind == "etcd" {
		s = &etcd{Options: o, path: path, data: data}
	}
	addresses := strings.Split(o.Addresses, ",")
	for at, failures, kept := 0, 0, false; ; {
		address, pause := strings.TrimSpace(addresses[at%len(addresses)]), retryAfter
		if err := s.renew(address); err != nil {
			if at, failures, kept = at+1, failures+1, false; failures <= len(addresses) {
				log.Warningf("Jodis: %s at %s does not take the entry %s: %s", o.Kind, address, path, logx.Reason(err))
			}
		} else if pause, failures = s.every(), 0; !kept {
			kept = true
			log.Noticef("Jodis: %s at %s has the entry %s", o.Kind, address, path)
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

// exchangeMost is the longest wait for a server.
const exchangeMost = 3 * time.Second
