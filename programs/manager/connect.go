package manager

import (
	"slices"
	"strings"

	"kvorum/client"
	"kvorum/client/resolve"
	"kvorum/programs/cmdline/link"
)

// connect sets the dialers. It returns the arguments of a command with HOST:PORT for each URI, and with the address of the connection
// file if they have none.
func (o *options) connect(command string, words []string) (_ []string, err error) {
	for i := range words {
		if command == "call" && i > 0 {
			break // the other words are for the nodes
		}
		words[i], err = o.link.Address(words[i])
		if err != nil {
			return nil, err
		}
	}
	if err := o.link.Resolve(); err != nil {
		return nil, err
	}
	o.Dialer.User, o.Dialer.Password = o.link.User, o.link.Password
	if o.link.Login {
		o.Dialer.Auth = client.AuthAlways
	}
	if command == "import" {
		if err := o.readSourceURIs(); err != nil {
			return nil, err
		}
	}
	words = o.withFileAddress(command, words)
	if command == "call" {
		return words, o.loadTLS(words[:min(len(words), 1)])
	}
	return words, o.loadTLS(words)
}

// withFileAddress adds the address of the connection file to arguments that lack the node.
func (o *options) withFileAddress(command string, words []string) []string {
	if o.link.Addresses == nil {
		return words
	}
	switch command {
	case "", "help":
	case "site add", "site rejoin", "site switchover", "site promote": // the address chooses the site
	case "create", "meet":
		if len(words) == 0 {
			return o.link.Addresses
		}
	case "add-node":
		if len(words) == 1 {
			members := o.link.Connection
			members.Addresses = slices.DeleteFunc(slices.Clone(members.Addresses), func(a string) bool { return a == words[0] })
			return append(words, members.Reachable())
		}
	case "drain", "del-node", "call", "set-timeout", "backup":
		if len(words) > 0 && !namesNode(words[0]) {
			return slices.Insert(words, 0, o.link.Reachable())
		}
	default:
		if len(words) == 0 {
			return []string{o.link.Reachable()}
		}
	}
	return words
}

// namesNode tells an address, even a wrong one, from a node ID, a command, a number and a directory.
func namesNode(word string) bool { return strings.Contains(word, ":") && !strings.Contains(word, "/") }

// readSourceURIs takes the credentials and the scheme out of the URIs in --from and --from-sentinels.
func (o *options) readSourceURIs() (err error) {
	s := &o.source
	server := link.Options{Connection: link.Connection{User: s.Dialer.User, Password: s.Dialer.Password}}
	sentinels := link.Options{Connection: link.Connection{User: s.SentinelUser, Password: s.SentinelPassword}}
	o.from, err = server.Address(o.from)
	if err == nil && strings.Contains(s.Sentinels, "://") {
		err = sentinels.Add(s.Sentinels)
		s.Sentinels = strings.Join(sentinels.Addresses, ",")
	}
	server.ResolveURIs()
	sentinels.ResolveURIs()
	s.Dialer.User, s.Dialer.Password = server.User, server.Password
	s.SentinelUser, s.SentinelPassword = sentinels.User, sentinels.Password
	o.fromTLS = o.fromTLS || server.TLS || sentinels.TLS
	return err
}

// loadTLS reads the certificates for the connections that use TLS. words are the arguments that may name nodes of the cluster.
func (o *options) loadTLS(words []string) (err error) {
	if o.link.TLS {
		hosts := resolve.HostsOf(words...)
		if len(words) == 2 && !namesNode(words[0]) { // HOST PORT
			hosts = words[:1]
		}
		o.Dialer.TLS, err = o.link.Certs.Config(hosts...)
	}
	if o.fromTLS && err == nil {
		sources := append(strings.Split(o.source.Sentinels, ","), o.from)
		o.source.Dialer.TLS, err = o.link.Certs.Config(resolve.HostsOf(sources...)...)
	}
	return err
}
