package resp_test

import (
	"bytes"
	"fmt"
	"log"

	"kvorum/resp"
)

// A request and its reply, each encoded by one side and decoded by the other.
func Example() {
	// The client encodes a request.
	wire := resp.AppendCommandStrings(nil, "ECHO", "hello")
	fmt.Printf("%q\n", wire)

	// The server parses it, and writes the reply.
	var parser resp.Parser
	var request resp.Request
	limits := resp.DefaultLimits()
	if _, complete, _, err := parser.Next(wire, &request, &limits); !complete {
		log.Panic("incomplete or invalid request: ", err)
	}
	var w resp.Writer
	w.Bulk(request.Args[1])

	// The client reads the reply.
	reply, err := resp.NewReplyReader(bytes.NewReader(w.B)).Read()
	fmt.Println(string(reply.Str), err)
	// Output:
	// "*2\r\n$4\r\nECHO\r\n$5\r\nhello\r\n"
	// hello <nil>
}
