package client_test

import (
	"context"
	"fmt"
	"log"
	"net"
	"time"

	"kvorum/client"
	"kvorum/resp"
)

// A client authenticates, reads a key, and recognizes an error reply.
func Example() {
	address := cannedServer("+OK", "$5\r\nhello", "-WRONGTYPE Operation against a key holding the wrong kind of value")

	dialer := client.Dialer{User: "app", Password: "secret", Timeout: time.Minute}
	c, err := dialer.Dial(context.Background(), address)
	if err != nil {
		log.Panic(err)
	}
	defer c.Close()

	greeting, err := c.Call("GET", "greeting")
	fmt.Println(string(greeting.Str), err)

	_, err = c.Call("LPOP", "greeting")
	fmt.Println(client.IsReply(err, "WRONGTYPE"))
	// Output:
	// hello <nil>
	// true
}

// cannedServer stands in for a server: it gives one client these replies in turn. The example of package server runs a real one.
func cannedServer(replies ...string) (address string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Panic(err)
	}
	go func() {
		defer listener.Close()
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		requests := resp.NewReplyReader(conn) // a request has the form of an array reply
		for _, reply := range replies {
			if _, err := requests.Read(); err != nil {
				return
			}
			fmt.Fprint(conn, reply, "\r\n")
		}
	}()
	return listener.Addr().String()
}
