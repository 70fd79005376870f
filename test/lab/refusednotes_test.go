//go:build portable

package lab

import (
	"context"
	"strings"
	"testing"
)

func TestStatusNotesTheRefusalsOfApplicationsOnly(t *testing.T) {
	runEach(t, []string{"cluster", "sentinel"}, func(l *Lab, kind string) {
		l.Deploy(kind + " --no-tls")
		l.Await(l.Settled)
		a := l.Hosts[0]
		wantNotes := func(want ...string) {
			l.T.Helper()
			output, err := l.Tool("status %s", a.Address())
			l.Must(err)
			for _, code := range want {
				if !strings.Contains(output, " with "+code+" in the last") {
					l.Errorf("no note of %s:\n%s", code, output)
				}
			}
			if strings.Count(output, " in the last 10 minutes") != len(want) {
				l.Errorf("want the notes %v:\n%s", want, output)
			}
		}
		send := func(address, password string, request ...string) {
			d := l.AppDialer()
			if password != "right" {
				d.Password = password
			}
			if c, err := d.Dial(context.Background(), address); err == nil {
				c.Do(request...)
				c.Close()
			}
		}
		const proxy = "b.test:6629"

		send(proxy, "right", "SET", "key", "value")
		send(proxy, "", "PING") // a load balancer, for which the proxy asks a server whether it needs a password
		_, err := l.Tool("verify %s", a.Address())
		l.Must(err)
		_, err = l.Apply()
		l.Must(err)
		l.Must(l.Hosts[1].Run("restart"))
		l.Await(l.Settled)
		wantNotes()
		wantNotes() // nor has the first status caused any

		for _, h := range l.Hosts {
			h.Provoked = "app"
		}
		send(proxy, "wrong")
		send(proxy, "", "GET", "key")
		send(a.Address(), "right", "CONFIG", "SET", "maxmemory", "0")
		want := []string{"WRONGPASS", "NOAUTH", "NOPERM"}
		if kind == "cluster" {
			send(proxy, "right", "RENAME", "a", "b")
			want = append(want, "CROSSSLOT")
		}
		wantNotes(want...)
	})
}
