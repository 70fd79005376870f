package dashboard

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"kvorum/admin/survey"
	"kvorum/client"
)

// startWithRefusal starts a dashboard with a public address. Its one server accepts the password "right", and answers every
// other request with an error.
func startWithRefusal(t *testing.T, refusal string) *Dashboard {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for socket, err := listener.Accept(); err == nil; socket, err = listener.Accept() {
			go func() {
				defer socket.Close()
				// All requests are answered: a server that hangs up on the dashboard's poll counts as down, and checks no login.
				c := client.New(socket, transferMax)
				for v, err := c.Read(); err == nil; v, err = c.Read() {
					reply := "-" + refusal + "\r\n"
					if len(v.Elems) == 3 && string(v.Elems[2].Str) == "right" {
						reply = "+OK\r\n"
					}
					_, _ = io.WriteString(socket, reply)
				}
			}()
		}
	}()
	d, err := Start(Options{Survey: survey.Options{Seeds: []string{listener.Addr().String()}}, Listen: "127.0.0.1:0", URL: "https://ops.example", Log: io.Discard})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Close)
	return d
}

// Only WRONGPASS shows that a user has a password. The person hears any other error, without the address of the server.
func TestOtherErrorsProveNoPassword(t *testing.T) {
	const full = "ERR max number of clients reached"
	r := httptest.NewRequest(http.MethodPost, "/api/login", nil)
	if _, err := startWithRefusal(t, "WRONGPASS").logIn(r, credentials{"ada", "right"}); err != nil {
		t.Errorf("a user with a password: %v", err)
	}
	if _, err := startWithRefusal(t, full).logIn(r, credentials{"ada", "right"}); err == nil || !strings.HasPrefix(err.Error(), full) {
		t.Errorf("a user that may have no password: %v", err)
	}
}

func TestLoginEndsWhenTheServersNoLongerAcceptIt(t *testing.T) {
	d := startWithRefusal(t, "WRONGPASS")
	for password, want := range map[string]error{"right": nil, "revoked": errLogin} {
		r := httptest.NewRequest(http.MethodPost, "/api/history", nil)
		r.Header.Set(sessionHeader, d.sessions.begin(client.Dialer{User: "ada", Password: password, Auth: client.AuthAlways}))
		for _, s := range d.sessions.all {
			s.verifiedAt = s.verifiedAt.Add(-2 * verifyEvery)
		}
		for range 2 {
			if _, err := d.identify(r); (err == nil) != (want == nil) {
				t.Errorf("with the password %s: have %v, want %v", password, err, want)
			}
		}
	}
}
