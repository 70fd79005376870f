//go:build portable

package lab

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/client"
)

func TestApplicationNeedsOnlyAPasswordAndSelectsADatabase(t *testing.T) {
	runEach(t, []string{"sentinel", "cluster --databases 4"}, func(l *Lab, args string) {
		l.Deploy(args + " --no-tls --app-user default")
		l.StartAppProxy()
		l.mustTool("shared set %s config notify-keyspace-events KEA", l.seeds()[0])
		for _, h := range l.Hosts {
			h.Provoked = "default"
		}
		a := l.Hosts[0]
		a.Services(Server)[0].Must("CONFIG", "REWRITE")
		l.Must(a.Run("restart"))
		l.Await(l.Settled)

		// converse returns the replies to commands on a new connection, which has sent nothing else.
		converse := func(address string, commands ...string) (replies string) {
			c := connection{address: address, dialer: func() client.Dialer {
				d := l.AppDialer()
				d.User, d.Password = "", ""
				return d
			}}
			for _, command := range commands {
				v, err := c.call(strings.Fields(command)...)
				replies += fmt.Sprintln(flatten(v), err)
			}
			if c.conn != nil {
				c.conn.Close()
			}
			return replies
		}
		login := "AUTH " + l.AppDialer().Password
		proxies := []string{client.Address(a.Name, ProxyPort), appProxyAddress}
		addresses := proxies
		for _, s := range a.Services(Server, Sentinel) {
			addresses = append(addresses, s.String())
		}
		for _, address := range addresses {
			l.Must(mismatch(converse(address, "PING"), "NOAUTH"))
			l.Must(mismatch(converse(address, "AUTH wrong"), "WRONGPASS"))
			l.Must(mismatch(converse(address, login, "PING"), "^OK <nil>\nPONG"))
		}
		for _, address := range proxies {
			replies := converse(address, login, "SELECT 3", "MSET {a} 1 {b} 2 {c} 3", "MGET {a} {b} {c}", "SELECT 0", "KEYS *")
			l.Must(mismatch(replies, "^(OK <nil>\n){3} 1 2 3 <nil>\nOK <nil>\n <nil>\n$"))
		}
		for _, s := range filter(l.Services(Server), (*Service).IsMaster) {
			l.Must(mismatch(converse(s.String(), login, "SELECT 3", "KEYS *", "CONFIG GET masterauth"), `\{[abc]\}.*NOPERM`))
			l.Must(mismatch(s.ask("CONFIG GET notify-keyspace-events"), "AKE"))
		}
		for _, s := range a.Services(Sentinel) {
			l.Must(mismatch(converse(s.String(), login, "SENTINEL GET-MASTER-ADDR-BY-NAME shop", "SENTINEL REMOVE shop"), " 6379 <nil>.*NOPERM"))
		}
		a.awaitStatus(0, "[OK]")
	})
}
