package backup

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"syscall"
	"time"

	"kvorum/base/logx"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/client/topology"
)

// Deployment says how to reach a server with its replicas, the master that Sentinels name, or a cluster.
type Deployment struct {
	Seeds      []string // addresses of some of its servers, or of Sentinels
	MasterName string   // with Sentinels; it may be "" if they monitor one master
	Servers    client.Dialer
	Sentinels  client.Dialer

	replID string // see topology.Options.ReplID
}

// askTimeout limits connecting and each reply, other than those of a replication link.
const askTimeout = 2 * time.Second

func dialWith(d client.Dialer) func(context.Context, string) (*client.Conn, error) {
	d.Timeout = askTimeout
	return d.Dial
}

// usageError is an error that no later attempt can mend.
type usageError struct{ error }

// identify asks the seeds what they are, and completes MasterName.
func (d *Deployment) identify(ctx context.Context) (nodeinfo.Mode, error) {
	var problems []error
	for _, seed := range d.Seeds {
		m, err := d.identifySeed(ctx, seed, d.Servers)
		if client.IsReply(err) && d.Sentinels != d.Servers {
			if other, errOther := d.identifySeed(ctx, seed, d.Sentinels); other == nodeinfo.Sentinel {
				m, err = other, errOther
			}
		}
		if client.IsReply(err, "WRONGPASS") && d.Sentinels == d.Servers { // Sentinels without a password do not know the servers' user
			open := d.Servers
			open.User, open.Password = "", ""
			if other, errOther := d.identifySeed(ctx, seed, open); other == nodeinfo.Sentinel {
				m, err, d.Sentinels = other, errOther, open
			}
		}
		if client.IsReply(err, "NOAUTH", "WRONGPASS", "NOPERM") {
			err = usageError{err}
		}
		if err == nil {
			return m, nil
		}
		problems = append(problems, fmt.Errorf("%s: %w%s", seed, err, d.tlsHint(err)))
	}
	return "", errors.Join(problems...)
}

// tlsHint returns the end of the message about an error that occurs if only one side uses TLS; "" for other errors.
func (d *Deployment) tlsHint(err error) string {
	closed := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
	noHandshake := closed || client.IsTimeout(err) || errors.As(err, new(tls.RecordHeaderError))
	switch {
	case d.Servers.TLS == nil && closed:
		return ". The server may require TLS: add --tls and --cacert, or a connection file, such as --connection /etc/kvorum/admin.connection"
	case (&client.ConnectError{Err: err}).Handshake() && noHandshake:
		return ". The server does not answer the TLS handshake. If it has no TLS, omit --tls and --connection, and unset KVORUM_CONNECTION: " +
			"a connection file applies to every address"
	}
	return ""
}

func (d *Deployment) identifySeed(ctx context.Context, seed string, with client.Dialer) (nodeinfo.Mode, error) {
	c, err := dialWith(with)(ctx, seed)
	if err != nil {
		return "", err
	}
	defer c.Close()
	info, err := client.AskStatus(c.Do, "server")
	if err != nil {
		return "", err
	}
	m := info.Mode
	switch {
	case m == nodeinfo.Sentinel:
		return m, d.chooseMaster(c)
	case m != nodeinfo.Standalone && m != nodeinfo.Cluster:
		return m, usageError{errors.New("it is no server, Sentinel or cluster node")}
	case d.MasterName != "":
		return m, usageError{errors.New("--master-name is given, but this is no Sentinel; if the name comes from a connection file, omit the address")}
	}
	return m, nil
}

// chooseMaster checks MasterName, or sets it to a Sentinel's only master.
func (d *Deployment) chooseMaster(c *client.Conn) error {
	master, names, err := topology.AskMonitored(c.Do, d.MasterName)
	if err != nil {
		return err
	}
	if master == nil {
		return usageError{fmt.Errorf("--master-name must be one of the masters of this Sentinel: %s", strings.Join(names, ", "))}
	}
	d.MasterName = master.Name
	return nil
}

// finder knows the present masters of a deployment. Any goroutine may use it.
type finder struct {
	*topology.Follower
	mode nodeinfo.Mode

	mu    sync.Mutex
	view  *topology.View
	found chan struct{} // closed with the first view that has a master
}

// find follows a deployment until the context ends. log may be nil.
func (d *Deployment) find(ctx context.Context, m nodeinfo.Mode, log *logx.Logger) *finder {
	f := &finder{mode: m, view: &topology.View{}, found: make(chan struct{})}
	signalFound := sync.OnceFunc(func() { close(f.found) })
	o := topology.Options{Seeds: d.Seeds, ReplID: d.replID, DialServer: dialWith(d.Servers), DialSentinel: dialWith(d.Sentinels), Log: log, Title: "Deployment",
		Changed: func(v *topology.View) {
			f.mu.Lock()
			f.view = v
			f.mu.Unlock()
			if len(mastersOf(v)) > 0 {
				signalFound()
			}
		}}
	switch m {
	case nodeinfo.Cluster:
		f.Follower = topology.FollowCluster(ctx, o)
	case nodeinfo.Sentinel:
		o.Names = []string{d.MasterName}
		f.Follower = topology.FollowSentinels(ctx, o)
	default:
		f.Follower = topology.FollowReplication(ctx, o)
	}
	return f
}

// currentView returns the present masters. role is what messages call the deployment.
func (d *Deployment) currentView(ctx context.Context, m nodeinfo.Mode, role string) (*topology.View, error) {
	limited, cancel := context.WithTimeout(ctx, findWithin)
	defer cancel()
	f := d.find(limited, m, nil)
	select {
	case <-f.found:
		if problem := f.Problem(); m == nodeinfo.Standalone && problem != "" { // such as two masters, in a failover
			return nil, fmt.Errorf("the %s is not ready: %s", role, problem)
		}
		return f.current(), nil
	case <-limited.Done():
		return nil, cmp.Or(ctx.Err(), fmt.Errorf("the %s's masters are not known: %s", role, f.Problem()))
	}
}

func (f *finder) current() *topology.View {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.view
}

// mastersOf returns the addresses of the masters that are known.
func mastersOf(v *topology.View) (addresses []string) {
	for _, s := range v.Shards {
		if s.Master.Address != "" {
			addresses = append(addresses, s.Master.Address)
		}
	}
	return addresses
}
