package dashboard

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/admin/survey"
	"kvorum/netloop"
	"kvorum/process"
	"kvorum/programs/dashboard/act"
)

// Supervisor is what the dashboard needs of a program that starts the servers.
type Supervisor = act.Supervisor

// Options say what a dashboard shows, and to whom.
type Options struct {
	Survey            survey.Options
	Listen            string    // HOST:PORT; the port 0 is any free one
	URL               string    // the page's address in browsers of other machines; with a URL everybody has to log in
	RequireLogin      bool      // everybody has to log in also without a URL
	CertFile, KeyFile string    // certificate and key with which the page speaks TLS itself
	BackupDir         string    // "": no backups
	Log               io.Writer // the log gets a line of JSON for each login and each change

	Supervisor Supervisor
}

// Dashboard is a page that is being served.
type Dashboard struct {
	options  Options
	public   *url.URL // Options.URL; nil if only loopback is served
	listener net.Listener
	server   *http.Server
	ctx      context.Context // the context ends when Close is called
	stop     context.CancelFunc
	survey   *survey.Survey
	log      slog.Handler
	sessions sessions
	jobs     jobs
	streams  chan struct{} // one element for each open stream
	files    func() map[string]*file

	savedAtMs atomic.Int64 // see frame
}

// Start begins to serve the page. It does not wait for the servers of the deployment, which may all be down.
func Start(o Options) (*Dashboard, error) {
	d := &Dashboard{options: o, log: slog.NewJSONHandler(o.Log, nil), streams: make(chan struct{}, streamsMax), files: sync.OnceValue(loadFiles)}
	d.sessions.attempts = make(chan struct{}, attemptsMax)
	if err := d.checkOptions(); err != nil {
		return nil, err
	}
	if err := d.listen(); err != nil {
		return nil, err
	}
	d.ctx, d.stop = context.WithCancel(context.Background())
	d.survey = survey.Start(d.ctx, o.Survey)
	d.server = &http.Server{
		Handler: d.guard(d.routes()), BaseContext: func(net.Listener) context.Context { return d.ctx },
		ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
		ErrorLog: log.New(io.Discard, "", 0), // failed handshakes of strangers
	}
	go func() { _ = d.server.Serve(d.listener) }() // returns when Close is called
	if o.BackupDir != "" {
		go d.watchBackups()
	}
	return d, nil
}

// watchBackups looks for the newest backup until Close is called. The streams do not read the directory themselves, because its disk may hang.
func (d *Dashboard) watchBackups() {
	for more := true; more; more = process.Pause(d.ctx, time.Second) {
		var savedAtMs int64
		if at, ok := act.NewestBackup(d.options.BackupDir); ok {
			savedAtMs = at.UnixMilli()
		}
		d.savedAtMs.Store(savedAtMs)
	}
}

func (d *Dashboard) checkOptions() (err error) {
	o := &d.options
	if (o.CertFile == "") != (o.KeyFile == "") {
		return errors.New("--https-cert and --https-key need each other")
	}
	if o.URL != "" {
		u, err := url.Parse(o.URL)
		if err != nil || u.Scheme != "https" || u.Hostname() == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
			return fmt.Errorf("--url: %q is not of the form https://HOST/PATH. Passwords are typed into the page, so it needs TLS", o.URL)
		}
		u.Host, u.Path = strings.TrimSuffix(strings.ToLower(u.Host), ":443"), strings.TrimSuffix(u.Path, "/")
		d.public = u
	}
	if o.BackupDir != "" {
		if err := os.MkdirAll(o.BackupDir, 0o700); err != nil {
			return fmt.Errorf("--backup-dir: %w", err)
		}
	}
	return nil
}

// filesReserved is how many file descriptors browsers leave for the connections to servers, and for backups.
const filesReserved = 512

func (d *Dashboard) listen() error {
	o := &d.options
	address, err := net.ResolveTCPAddr("tcp", o.Listen)
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	if !address.IP.IsLoopback() && d.public == nil {
		return fmt.Errorf("other machines can reach %s, so the page needs logins and TLS. Give its address with --url https://HOST/PATH, "+
			"and either --https-cert and --https-key, or put a proxy before it that speaks TLS", o.Listen)
	}
	var secure *tls.Config
	if o.CertFile != "" {
		c := &certificate{certFile: o.CertFile, keyFile: o.KeyFile}
		if _, err := c.get(nil); err != nil {
			return fmt.Errorf("--https-cert: %w", err)
		}
		secure = &tls.Config{GetCertificate: c.get, NextProtos: []string{"h2", "http/1.1"}}
	}
	if d.listener, err = net.Listen("tcp", address.String()); err != nil {
		return fmt.Errorf("%w; --listen sets another address", err)
	}
	d.listener = netloop.KeepReserve(d.listener, filesReserved)
	if secure != nil {
		d.listener = tls.NewListener(d.listener, secure)
	}
	return nil
}

// URL returns the address at which the page listens.
func (d *Dashboard) URL() string {
	if d.options.CertFile != "" {
		return "https://" + d.listener.Addr().String() + "/"
	}
	return "http://" + d.listener.Addr().String() + "/"
}

// Close ends the dashboard. It waits for an action that runs, which stops as soon as this is safe.
func (d *Dashboard) Close() {
	d.stop()
	_ = d.server.Close() // nobody could do anything about an error of the listener
	d.jobs.wait()
	d.survey.Wait()
}

// certificateAge is the time after which the files of the certificate are read again, because they may have been renewed.
const certificateAge = time.Minute

// certificate is the page's own certificate.
type certificate struct {
	certFile, keyFile string

	mu     sync.Mutex
	loaded *tls.Certificate
	readAt time.Time
}

// get returns the newest certificate that could be read.
func (c *certificate) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.readAt) > certificateAge {
		loaded, err := tls.LoadX509KeyPair(c.certFile, c.keyFile)
		if err != nil && c.loaded == nil {
			return nil, err
		}
		c.readAt = time.Now()
		if err == nil {
			c.loaded = &loaded
		}
	}
	return c.loaded, nil
}

// record writes a line of the log. A change whose line cannot be written is not made.
func (d *Dashboard) record(who *person, what string, details ...any) error {
	r := slog.NewRecord(time.Now(), slog.LevelInfo, what, 0)
	r.Add("user", who.name(), "from", who.from)
	r.Add(details...)
	if err := d.log.Handle(context.Background(), r); err != nil {
		return fmt.Errorf("the log cannot be written: %w", err)
	}
	return nil
}
