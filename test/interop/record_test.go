package interop

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/test/peer"
)

// waitTimeout is the longest wait for one condition.
const waitTimeout = 2 * time.Minute

// site is a server, or a proxy, that the programs use one after the other.
type site struct {
	srv   *peer.Server // the server, or the first one behind the proxy
	proxy *proxy       // nil if the programs connect to srv
	port  int
	tls   *tls.Config // for the clients; nil if the port is a plain one
	pem   *pemTexts   // certificates and key for clients in Node; nil if the port is a plain one
}

// pemTexts are the certificate of the authority, and those of a client with its key, in PEM form.
type pemTexts struct {
	CA   string `json:"ca"`
	Cert string `json:"cert"`
	Key  string `json:"key"`
}

func (s *site) addr() string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(s.port)) }

// sock returns the path of the Unix socket for the programs.
func (s *site) sock() string {
	if s.proxy != nil {
		return s.proxy.sock
	}
	return s.srv.Sock()
}

// servers returns the servers that have the site's data.
func (s *site) servers() []*peer.Server {
	if s.proxy != nil {
		return s.proxy.masters
	}
	return []*peer.Server{s.srv}
}

// restartServers restarts the servers without their data. A proxy keeps running.
func (s *site) restartServers() (err error) {
	for _, srv := range s.servers() {
		err = errors.Join(err, srv.Restart())
	}
	return err
}

// line is one line of a transcript.
type line struct {
	scenario, text string
	withPort       string // text before the number of the server's port was replaced
}

// equals reports whether two servers have shown the same. A number that both have shown may be the port of one of them by chance.
func (l line) equals(other line) bool {
	return l.scenario == other.scenario && (l.text == other.text || l.withPort == other.withPort && strings.Contains(l.text+other.text, "PORT"))
}

// recorder keeps the transcript of one program on one server. A scenario may record only from one
// goroutine.
type recorder struct {
	testing.TB
	*site
	scenario string
	lines    []line
	library  string // name and version of the library, from CLIENT INFO
}

// note records a call and its result.
func (r *recorder) note(call string, result any, err error) {
	r.add(call + " => " + outcome(result, err))
}

// check records a condition on a value that cannot be compared itself. seen is reported if the
// condition is false.
func (r *recorder) check(what string, ok bool, seen any) {
	r.Helper()
	if !ok {
		r.Errorf("%s: %s: %s: not so, but %v", r.srv, r.scenario, what, seen)
	}
	r.add(what)
}

// ok ends the scenario if an error happens that it does not test.
func (r *recorder) ok(err error) {
	r.Helper()
	if err != nil {
		r.Fatalf("%s: %s: %v", r.srv, r.scenario, err)
	}
}

// until waits for a condition.
func (r *recorder) until(what string, cond func() bool) {
	r.Helper()
	wait.For(r, fmt.Sprintf("%s: %s: %s", r.srv, r.scenario, what), cond)
	r.add(what)
}

// tracksKeys reports whether the server has what rueidis needs for client-side caching.
func (r *recorder) tracksKeys() bool {
	c, err := r.srv.Dial()
	r.ok(err)
	defer c.Close()
	if _, err := c.DoChecked("HELLO", "3"); err != nil {
		r.Fatal(err)
	}
	v, err := c.Do("CLIENT", "TRACKING", "ON", "OPTIN")
	r.ok(err)
	return !v.IsError()
}

// publishes reports whether the server has channels.
func (r *recorder) publishes() bool {
	c, err := r.srv.Dial()
	r.ok(err)
	defer c.Close()
	v, err := c.Do("PUBLISH", "channel", "message")
	r.ok(err)
	return !v.IsError()
}

// countsWithLimits reports whether the server has INCREX, the newest of the commands that programs use.
func (r *recorder) countsWithLimits() bool {
	v := r.must("COMMAND", "INFO", "INCREX")
	return len(v.Elems) == 1 && !v.Elems[0].Null
}

// must sends a command to each server without the library, and returns the last reply; an error ends the test.
func (r *recorder) must(words ...string) (v resp.Value) {
	for _, srv := range r.servers() {
		c, err := srv.Dial()
		r.ok(err)
		v, err = c.DoChecked(words...)
		c.Close()
		r.ok(err)
	}
	return v
}

func (r *recorder) add(text string) {
	text = strings.ReplaceAll(text, r.sock(), "SOCKET")
	r.lines = append(r.lines, line{r.scenario, regexp.MustCompile(fmt.Sprintf(`\b%d\b`, r.port)).ReplaceAllString(text, "PORT"), text})
}

// outcome returns the text for a result or an error.
func outcome(result any, err error) string {
	if err != nil {
		return failure(err)
	}
	return show(result)
}

// failure returns a name for an error, by what a program would do about it.
func failure(err error) string {
	var redisError redis.Error
	var timeout net.Error
	switch {
	case errors.Is(err, redis.Nil) || rueidis.IsRedisNil(err):
		return "nil"
	case errors.As(err, &redisError):
		return "error " + redisError.Error() + marks(err)
	case errors.Is(err, rueidis.ErrNoCache):
		return "no client side caching: " + strings.SplitN(err.Error(), "\n", 2)[0]
	}
	if e, ok := rueidis.IsRedisErr(err); ok {
		return "error " + e.Error()
	}
	switch {
	case errors.As(err, &timeout) && timeout.Timeout() || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded):
		return "timeout"
	case errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNREFUSED):
		return "connection lost"
	}
	return fmt.Sprintf("%T %v", err, err)
}

// marks returns which of its known errors go-redis recognizes.
func marks(err error) string {
	var out []string
	for _, kind := range []struct {
		name string
		is   func(error) bool
	}{
		{"auth", redis.IsAuthError}, {"permission", redis.IsPermissionError}, {"loading", redis.IsLoadingError},
		{"oom", redis.IsOOMError}, {"noreplicas", redis.IsNoReplicasError}, {"maxclients", redis.IsMaxClientsError},
		{"execabort", redis.IsExecAbortError},
	} {
		if kind.is(err) {
			out = append(out, kind.name)
		}
	}
	if out == nil {
		return ""
	}
	return " (" + strings.Join(out, " ") + ")"
}

// longest is the longest text that a transcript has completely.
const longest = 200

// shorten replaces a long text by its beginning, size and digest.
func shorten(text string) string {
	if len(text) <= longest {
		return text
	}
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%s… %d bytes %x", text[:40], len(text), sum[:6])
}

// show returns a value as text, with marks for its type; long values are shortened.
func show(v any) string {
	text := ""
	switch v := v.(type) {
	case nil:
		return "nil"
	case string:
		text = strconv.Quote(shorten(v))
	case []byte:
		text = "bytes " + strconv.Quote(shorten(string(v)))
	case []any:
		parts := make([]string, len(v))
		for i := range v {
			parts[i] = show(v[i])
		}
		text = "[" + strings.Join(parts, " ") + "]"
	case []string:
		text = fmt.Sprintf("%q", v)
	case *big.Int:
		return "bignum " + v.String()
	case map[string]any:
		parts := make([]string, 0, len(v))
		for k := range v {
			parts = append(parts, strconv.Quote(k)+":"+show(v[k]))
		}
		slices.Sort(parts)
		text = "{" + strings.Join(parts, " ") + "}"
	default:
		text = fmt.Sprintf("%v", v) // maps in the order of their keys
	}
	return shorten(text)
}

// brief returns the words of a call as text.
func brief[T any](words []T) string {
	parts := make([]string, 0, len(words))
	for i, w := range words {
		if i == 12 {
			return strings.Join(parts, " ") + fmt.Sprintf(" … %d words", len(words))
		}
		var s string
		switch w := any(w).(type) {
		case []byte:
			s = string(w)
		case string:
			s = w
		default:
			s = fmt.Sprint(w)
		}
		if len(s) > 40 {
			s = fmt.Sprintf("%s…%d", s[:20], len(s))
		}
		if strings.ContainsFunc(s, func(c rune) bool { return c <= ' ' || c > '~' }) || s == "" {
			s = strconv.Quote(s)
		}
		parts = append(parts, s)
	}
	return strings.Join(parts, " ")
}

// replyTypes are arguments of DEBUG PROTOCOL.
var replyTypes = []string{"string", "integer", "double", "null", "array", "set", "map", "verbatim", "true", "false", "bignum"}

// libraryIn returns the name and version of the library in a line of CLIENT LIST.
func libraryIn(entry string) string {
	var name, version string
	for field := range strings.FieldsSeq(entry) {
		if v, ok := strings.CutPrefix(field, "lib-name="); ok {
			name = v
		}
		if v, ok := strings.CutPrefix(field, "lib-ver="); ok {
			version = v
		}
	}
	return name + " " + version
}

// infoField returns a field of INFO as a program finds it.
func infoField(info, name string) string {
	for l := range strings.SplitSeq(info, "\r\n") {
		if v, ok := strings.CutPrefix(l, name+":"); ok {
			return v
		}
	}
	return ""
}
