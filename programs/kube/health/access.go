package health

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"strings"
	"time"

	"kvorum/admin/wire"
	"kvorum/base/vfs"
	"kvorum/certs"
	"kvorum/client"
	"kvorum/config"
	"kvorum/resp"
)

// answerMax is the longest wait for a connection, and then for each reply.
const answerMax = 3 * time.Second

// Access says how servers let a client in.
type Access struct {
	Port           int
	User, Password string
	TLS            *certs.Tool // nil: plain connections. The files are read for each connection, because they may change
}

// AccessOf returns how the server with this configuration lets a client in.
func AccessOf(cfg *config.Config) Access {
	a := Access{Port: int(cfg.Int("port")), Password: cfg.String("requirepass")}
	if port := int(cfg.Int("tls-port")); port != 0 && (a.Port == 0 || cfg.Bool("tls-replication")) {
		a.Port = port
		a.TLS = &certs.Tool{CAFile: cfg.String("tls-ca-cert-file"), CADir: cfg.String("tls-ca-cert-dir")}
		if cfg.Enum("tls-auth-clients") == "no" {
			return a
		}
		a.TLS.CertFile, a.TLS.KeyFile = cfg.String("tls-cert-file"), cfg.String("tls-key-file")
		if file := cfg.String("tls-client-cert-file"); file != "" {
			a.TLS.CertFile, a.TLS.KeyFile = file, cfg.String("tls-client-key-file")
		}
	}
	return a
}

// Dialer returns the settings for one connection. A server that needs no password is no error.
func (a Access) Dialer() (d client.Dialer, err error) {
	d = client.Dialer{User: a.User, Password: a.Password, Auth: client.AuthOptional, Timeout: answerMax}
	if a.TLS != nil {
		d.TLS, err = a.TLS.Config()
	}
	return d, err
}

// Dial connects to the server on a host and authenticates. With port 0, host is the path of a Unix socket.
// Errors: *client.ReplyError if the server refuses the password.
func (a Access) Dial(host string) (*wire.Conn, error) {
	d, err := a.Dialer()
	if err != nil {
		return nil, err
	}
	return wire.Dial(host, a.Port, d)
}

// At returns a Sender that makes a connection of its own to the server on a host for each command.
func (a Access) At(host string) client.Sender {
	return func(words ...string) (resp.Value, error) {
		c, err := a.Dial(host)
		if err != nil {
			return resp.Value{}, err
		}
		defer c.Close()
		return c.Do(words...)
	}
}

// NoteVariable is the variable that names the file of the Note. The container image sets it.
const NoteVariable = "KVORUM_HEALTH_FILE"

// Note is what a starting process tells the health checks of its container, so that these need no options.
type Note struct {
	Host string // address of the server in the container; with port 0 the path of its Unix socket
	Access
	Waiting   string // why the server does not serve yet; "" if nothing keeps it from serving
	NeedsPods bool   // the server waits for pods that Kubernetes may start only when this pod is ready
	Joining   bool   // the server runs, and has not found its place in its cluster yet
}

// NoteOf returns the Note of the server with this configuration.
func NoteOf(cfg *config.Config) Note {
	n := Note{Host: "127.0.0.1", Access: AccessOf(cfg)}
	if bind := cfg.Bind(); n.Port == 0 {
		n.Host = cfg.String("unixsocket")
	} else if len(bind) > 0 {
		switch first := strings.TrimPrefix(bind[0], "-"); first {
		case "*", "0.0.0.0":
		case "::*", "::":
			n.Host = "::1"
		default:
			n.Host = first
		}
	}
	return n
}

// Leave writes the Note to the file that NoteVariable names, for this user only. Without the variable it does nothing.
func (n Note) Leave() error {
	path := os.Getenv(NoteVariable)
	if path == "" {
		return nil
	}
	text, err := json.Marshal(n)
	if err != nil {
		return err
	}
	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, text) {
		return nil // a waiting pod repeats its Note many times a second
	}
	return vfs.ReplaceText(path, string(text), 0o600)
}

// readNote fills in what the Note of this container says. Without a Note it changes nothing.
func readNote(n *Note) error {
	text, err := os.ReadFile(os.Getenv(NoteVariable))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(text, n)
}
