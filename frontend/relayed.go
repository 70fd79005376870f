package frontend

import (
	"errors"
	"net"

	"kvorum/command"
)

// relayedClient is the Conn.Data of a connection of OpenRelayed until it has its session.
type relayedClient func(*command.Session)

// OpenRelayed returns a client connection to this server that comes through no listening socket, for a peer that the server itself has
// connected to. Protected mode and maxclients do not apply. prepare is called on the loop before the first request. Any goroutine.
func (f *Frontend) OpenRelayed(prepare func(*command.Session)) (net.Conn, error) {
	near, far, err := f.Resolver.Host().Pair()
	if err != nil {
		return nil, err
	}
	if err := f.net.Adopt(far, relayedClient(prepare)); err != nil {
		return nil, errors.Join(err, near.Close())
	}
	return near, nil
}
