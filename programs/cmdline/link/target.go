package link

import (
	"crypto/tls"
	"errors"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// Target says which server to use, and how to log in.
type Target struct {
	Host     string
	Port     int
	Socket   string // path of a unix socket, used instead of Host and Port
	Network  string // tcp, or tcp4 or tcp6 for one family of addresses only; "" means tcp
	User     string
	Password string
	Login    bool // send AUTH
	LoginTry bool // a server without a password may refuse AUTH
	DB       int
	Proto    int    // 3 sends HELLO 3; 0 and 2 keep RESP2
	ProtoTry bool   // an old server may refuse HELLO
	Name     string // for CLIENT SETNAME; "" for none
	Timeout  time.Duration

	Encrypted bool        // the connection must be encrypted, and TLS be set
	TLS       *tls.Config // nil: plain connections
}

// Default returns the server that tools use unless options name another one.
func Default() Target { return Target{Host: "127.0.0.1", Port: 6379} }

// Address returns HOST:PORT with an IPv6 address in brackets, or the path of the unix socket.
func (t *Target) Address() string {
	if t.Socket != "" {
		return t.Socket
	}
	return net.JoinHostPort(t.Host, strconv.Itoa(t.Port))
}

// ErrStrayURI is for a URI that stands where a command is expected. A server would quote it, with its password.
var ErrStrayURI = errors.New("A URI needs the option -u")

// Errors of ParseURI and ParsePort.
var (
	ErrScheme = errors.New("Invalid URI scheme")
	ErrPort   = errors.New("Invalid server port.")
)

// ParsePort reads the number of a port.
func ParsePort(text string) (int, error) {
	port, err := strconv.Atoi(text)
	if err != nil || port < 0 || port > 65535 {
		return 0, ErrPort
	}
	return port, nil
}

// ParseURI reads redis://[USER:PASSWORD@]HOST[:PORT][/DB] into t. Parts that are not there leave t
// as it was. valkey:// means the same; rediss:// and valkeys:// set t.Encrypted. Errors quote no part of the URI.
func (t *Target) ParseURI(uri string) error {
	scheme, rest, ok := strings.Cut(strings.TrimSpace(uri), "://")
	switch {
	case !ok:
		return ErrScheme
	case strings.EqualFold(scheme, "rediss") || strings.EqualFold(scheme, "valkeys"):
		t.Encrypted = true
	case !strings.EqualFold(scheme, "redis") && !strings.EqualFold(scheme, "valkey"):
		return ErrScheme
	}
	if info, after, ok := cutLast(rest, "@"); ok {
		rest = after
		user, password, both := strings.Cut(info, ":")
		if !both {
			user, password = "", info
		}
		t.User, t.Password, t.Login = decode(user), decode(password), true
	}
	if strings.ContainsAny(rest, "?#") {
		return errors.New("Parameters in a URI are not supported")
	}
	authority, db, _ := strings.Cut(rest, "/")
	if authority != "" {
		if err := t.parseAuthority(authority); err != nil {
			return err
		}
	}
	if db != "" {
		n, err := strconv.Atoi(db)
		if err != nil {
			return errors.New("Invalid database number in the URI")
		}
		t.DB = n
	}
	return nil
}

func (t *Target) parseAuthority(text string) error {
	host, port := text, ""
	if i := strings.LastIndexByte(text, ':'); i >= 0 && !strings.HasSuffix(text, "]") {
		host, port = text[:i], text[i+1:]
	}
	t.Host = strings.Trim(host, "[]")
	if port == "" {
		return nil
	}
	n, err := ParsePort(port)
	t.Port = n
	return err
}

func cutLast(s, sep string) (before, after string, found bool) {
	i := strings.LastIndex(s, sep)
	if i < 0 {
		return "", s, false
	}
	return s[:i], s[i+len(sep):], true
}

// decode replaces the escapes %XX; a text with a wrong escape stays as it is.
func decode(text string) string {
	if plain, err := url.PathUnescape(text); err == nil {
		return plain
	}
	return text
}
