package talk

import (
	"bufio"
	"bytes"
	"net"
	"net/http"
	"testing"
	"time"
)

// StatusOfLongRequest sends a web server a request with a body of 15 MB, more than the sockets hold, and returns the reply's status.
// The request has "Connection: close", and is sent completely before the reply is read, as a web proxy does.
// The test fails if the server closes the connection during the sending. origin is the header Origin, or "" for none.
func StatusOfLongRequest(t testing.TB, method, url, origin string) int {
	t.Helper()
	return statusOf(t, method, url, origin, 0)
}

// StatusOfStalledRequest does what StatusOfLongRequest does, but never sends the last byte of the body.
func StatusOfStalledRequest(t testing.TB, method, url, origin string) int {
	t.Helper()
	return statusOf(t, method, url, origin, 1)
}

func statusOf(t testing.TB, method, url, origin string, unsentBytes int) int {
	t.Helper()
	request, err := http.NewRequest(method, url, bytes.NewReader(bytes.Repeat([]byte(" "), 15<<20)))
	if err != nil {
		t.Fatal(err)
	}
	request.Close = true
	if origin != "" {
		request.Header.Set("Origin", origin)
	}
	var wire bytes.Buffer
	_ = request.Write(&wire) // a buffer takes everything
	conn, err := net.Dial("tcp", request.URL.Host)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute)) // an open connection of TCP has deadlines
	if _, err := conn.Write(wire.Bytes()[:wire.Len()-unsentBytes]); err != nil {
		t.Fatalf("%s: the request cannot be sent: %v", url, err)
	}
	reply, err := http.ReadResponse(bufio.NewReader(conn), request)
	if err != nil {
		t.Fatalf("%s: the reply cannot be read: %v", url, err)
	}
	defer reply.Body.Close()
	return reply.StatusCode
}
