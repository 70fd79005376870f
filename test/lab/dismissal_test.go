//go:build portable

package lab

import (
	"testing"
	"time"

	"kvorum/client"
)

// A Sentinel that is far from the leader of a failover names the old master for a moment longer. So a client that the leader has
// disconnected comes back at once. It must be sent away again within the pause of a planned failover.
func TestWriterThatReturnsToTheOldMasterIsDismissedSoon(t *testing.T) {
	Run(t, func(l *Lab) {
		l.Deploy("sentinel --sync --no-tls")
		old := l.masterHost().Masters()[0]
		writeUntilDisconnected := func() time.Duration {
			dialer := l.AppDialer()
			c, err := dialer.Dial(l.T.Context(), old.String())
			l.Must(err)
			defer c.Close()
			began := time.Now()
			for (err == nil || client.IsReply(err)) && time.Since(began) < waitTimeout {
				time.Sleep(10 * ms)
				_, err = c.Call("SET", "k", "v")
			}
			return time.Since(began)
		}

		old.Host.Services(Sentinel)[0].Must("SENTINEL", "FAILOVER", Name)
		writeUntilDisconnected()
		if stayed := writeUntilDisconnected(); stayed > 400*ms {
			l.Errorf("the client has stayed at the old master for %v", stayed)
		}
	})
}
