package pod

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"kvorum/certs"
	"kvorum/client"
	"kvorum/process"
	"kvorum/programs/kube/container"
	"kvorum/programs/kube/health"
	"kvorum/programs/proxy"
)

// certificatesEvery is the pause between two checks whether the certificates of the proxy have changed.
const certificatesEvery = 2 * time.Second

// access returns how the data servers let a container in that has no server's configuration.
func (p *set) access() health.Access {
	value := func(name string) string {
		text, err := container.Variable(name)
		if p.err == nil {
			p.err = err
		}
		return text
	}
	a := health.Access{Port: p.number("KVORUM_SERVER_PORT"), Password: value("PASSWORD")}
	if value("TLS_ENABLED") == "yes" {
		a.TLS = &certs.Tool{CAFile: value("TLS_CA_FILE"), CertFile: value("TLS_CERT_FILE"), KeyFile: value("TLS_KEY_FILE")}
	}
	return a
}

// pool returns the file of the proxy: one pool that follows the master of the Sentinels.
func (p *set) pool(a health.Access) string {
	var b strings.Builder
	line := func(name, value string) {
		if value != "" {
			fmt.Fprintf(&b, "  %s: %s\n", name, strconv.Quote(value))
		}
	}
	var sentinels []string
	for _, host := range p.hosts() {
		sentinels = append(sentinels, net.JoinHostPort(host, p.text("KVORUM_SENTINEL_PORT")))
	}
	b.WriteString("master:\n")
	line("listen", net.JoinHostPort(anyAddress(), p.text("KVORUM_PROXY_PORT")))
	line("redis", "true")
	line("timeout", p.text("KVORUM_PROXY_TIMEOUT"))
	line("sentinels", strings.Join(sentinels, " "))
	line("redis_auth", a.Password)
	if os.Getenv("KVORUM_SENTINELS_WANT_PASSWORD") != "" {
		line("sentinel_auth", a.Password)
	}
	if os.Getenv("KVORUM_SERVER_USERS") != "" {
		line("client_auth", "servers")
	}
	if t := a.TLS; t != nil {
		line("tls_cert_file", t.CertFile)
		line("tls_key_file", t.KeyFile)
		if os.Getenv("REDIS_TLS_AUTH_CLIENTS") != "no" {
			line("tls_ca_cert_file", t.CAFile)
		}
		line("server_tls", "true")
		line("server_tls_ca_cert_file", t.CAFile)
		line("server_tls_cert_file", t.CertFile)
		line("server_tls_key_file", t.KeyFile)
	}
	fmt.Fprintf(&b, "  servers:\n   - %s:%d:1 %s\n", p.host(0), a.Port, p.text("KVORUM_MASTER_NAME"))
	return b.String()
}

// anyAddress returns the address that stands for all addresses in the family of the pod's first one.
func anyAddress() string {
	if strings.Contains(os.Getenv("KVORUM_POD_IP"), ":") {
		return "::"
	}
	return "0.0.0.0"
}

// proxy is the role "proxy". It returns the exit status of the proxy.
func (p *set) proxy(options []string, version string) (status int, err error) {
	a, processors := p.access(), p.number("KVORUM_PROCESSORS")
	text, note := p.pool(a), health.Note{Host: "localhost", Access: a}
	// The directory of the note is in memory, so the password reaches no disk.
	file := filepath.Join(filepath.Dir(p.text(health.NoteVariable)), "kvorum-proxy.yml")
	note.Port = p.number("KVORUM_PROXY_PORT")
	if p.err != nil {
		return 1, p.err
	}
	if err := errors.Join(os.WriteFile(file, []byte(text), 0o600), note.Leave()); err != nil {
		return 1, err
	}
	// The proxy has an event loop for every second processor, and is to have one for each that it has requested.
	runtime.GOMAXPROCS(min(runtime.GOMAXPROCS(0), 2*max(processors, 1)))
	if t := a.TLS; t != nil {
		go reloadOnChange(t.CAFile, t.CertFile, t.KeyFile)
	}
	return proxy.Main("kvorum proxy", append(options, file), version, os.Stdout, os.Stderr), nil
}

// reloadOnChange has the proxy read its files again whenever the file at one of the paths has changed.
func reloadOnChange(paths ...string) {
	read := func() (all string) {
		for _, path := range paths {
			text, _ := os.ReadFile(path) // the proxy reports a file that it cannot read
			all += string(text)
		}
		return all
	}
	for before := read(); ; {
		time.Sleep(certificatesEvery)
		if now := read(); now != before {
			before = now
			_ = syscall.Kill(os.Getpid(), syscall.SIGUSR1) // a process may always signal itself
		}
	}
}

// outlive is the role "outlive". Kubernetes runs it before it ends the Sentinel or the proxy of a pod: the data server needs
// its Sentinel to hand over, and services take a moment until they send no more clients.
func outlive(args []string) error {
	p := &set{}
	address := net.JoinHostPort("localhost", p.text("KVORUM_SERVER_PORT"))
	seconds, err := strconv.Atoi(strings.Join(args, " "))
	if err != nil || p.err != nil {
		return errors.Join(p.err, errors.New("usage: kvorum pod outlive SECONDS"))
	}
	end := time.Now().Add(time.Duration(seconds) * time.Second)
	process.Until(context.Background(), pollInterval, process.Forever, func() bool {
		conn, err := client.Dialer{Timeout: time.Second}.Connect(context.Background(), address)
		if err == nil {
			_ = conn.Close() // nothing was sent
		}
		return err != nil && !os.IsTimeout(err) && !time.Now().Before(end) // a busy server has not exited
	})
	return nil
}
