package server_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"time"

	"kvorum/client"
	"kvorum/server"
)

// A program runs a server on a Unix socket, uses it, and stops it.
func Example() {
	check := func(err error) {
		if err != nil {
			log.Panic(err)
		}
	}
	dir, err := os.MkdirTemp("", "kvorum")
	check(err)
	defer os.RemoveAll(dir)
	file, socket := filepath.Join(dir, "kvorum.conf"), filepath.Join(dir, "socket")
	check(os.WriteFile(file, fmt.Appendf(nil, "port 0\nunixsocket %q\n", socket), 0o600))

	s, err := server.Embed(file, server.EmbedOptions{Log: io.Discard})
	check(err)
	stopped := make(chan error, 1)
	go func() { stopped <- s.Run() }()
	select {
	case <-s.Started():
	case err := <-stopped:
		log.Panic(err)
	}

	c, err := client.Dialer{Timeout: time.Minute}.Dial(context.Background(), socket)
	check(err)
	defer c.Close()
	visits, err := c.Call("INCR", "visits")
	check(err)
	fmt.Println(visits.Int)

	s.Stop() // without saving; Terminate acts like SIGTERM
	check(<-stopped)
	check(s.Close())
	// Output: 1
}
