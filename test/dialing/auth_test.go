package dialing

import (
	"testing"
	"time"

	"kvorum/client"
	"kvorum/server/servertest"
)

func TestDialerAuthenticatesAsItsModeSays(t *testing.T) {
	open, locked := servertest.Start(t).Socket, servertest.Start(t, "requirepass secret").Socket
	for _, c := range []struct {
		name, address string
		dialer        client.Dialer
		refusal       string // the beginning of the reply that Dial fails with; "" if it succeeds
	}{
		{"no password", open, client.Dialer{}, ""},
		{"right password", locked, client.Dialer{Password: "secret"}, ""},
		{"wrong password", locked, client.Dialer{Password: "guess"}, "WRONGPASS"},
		{"needless password", open, client.Dialer{Password: "secret"}, "ERR AUTH"},
		{"optional needless password", open, client.Dialer{Password: "secret", Auth: client.AuthOptional}, ""},
		{"optional wrong password", locked, client.Dialer{Password: "guess", Auth: client.AuthOptional}, "WRONGPASS"},
		{"empty password", locked, client.Dialer{Auth: client.AuthAlways}, "WRONGPASS"},
		{"refused name", locked, client.Dialer{Name: "tool"}, ""},
	} {
		c.dialer.Timeout = time.Minute
		conn, err := c.dialer.Dial(t.Context(), c.address)
		if err == nil {
			conn.Close()
		}
		if c.refusal == "" && err != nil || c.refusal != "" && !client.IsReply(err, c.refusal) {
			t.Errorf("%s: %v, want %q", c.name, err, c.refusal)
		}
	}
}

func TestCallOrAuthSendsThePasswordOnlyOnDemand(t *testing.T) {
	for directive, demands := range map[string]bool{"requirepass secret": true, "loglevel notice": false} {
		conn, err := client.Dialer{Timeout: time.Minute}.Dial(t.Context(), servertest.Start(t, directive).Socket)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		v, authenticated, err := client.Dialer{Password: "secret"}.CallOrAuth(conn, "PING")
		if err != nil || string(v.Str) != "PONG" || authenticated != demands {
			t.Errorf("%s: %q, authenticated %v, %v", directive, v.Str, authenticated, err)
		}
	}
}
