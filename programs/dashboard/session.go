package dashboard

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"kvorum/admin/reach"
	"kvorum/admin/survey"
	"kvorum/admin/text"
	"kvorum/client"
)

const (
	// sessionHeader carries the token of a login. A cookie would also be sent to other ports of the same host.
	sessionHeader = "Kvorum-Session"
	userConnName  = "kvorum-dashboard-user" // name of the connections that are made for a person
	sessionAge    = 12 * time.Hour
	verifyEvery   = time.Minute // so often a server is asked whether a login that is in use still holds
	sessionsMax   = 1000
	attemptsMax   = 4 // logins that are checked at the same time
	failurePause  = 500 * time.Millisecond
	triedMax      = 3 // servers that are tried for a login
)

// person is the sender of a request.
type person struct {
	login client.Dialer // without a login the servers decide what their default user may do
	from  string        // address of the browser or the proxy
	token string
}

func (p *person) name() string { return cmp.Or(p.login.User, "default") }

// session is a login. The password is kept, in memory only, because each request needs it at the servers.
type session struct {
	login      client.Dialer
	began      time.Time
	verifiedAt time.Time // when a server was last asked about the login
}

// sessions has the logins by the hash of their token.
type sessions struct {
	attempts chan struct{}

	mu  sync.Mutex
	all map[[sha256.Size]byte]*session
}

func (s *sessions) begin(login client.Dialer) (token string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil {
		s.all = map[[sha256.Size]byte]*session{}
	}
	maps.DeleteFunc(s.all, func(_ [sha256.Size]byte, old *session) bool { return time.Since(old.began) > sessionAge })
	if len(s.all) >= sessionsMax {
		delete(s.all, slices.MinFunc(slices.Collect(maps.Keys(s.all)), func(a, b [sha256.Size]byte) int { return s.all[a].began.Compare(s.all[b].began) }))
	}
	token = rand.Text()
	s.all[sha256.Sum256([]byte(token))] = &session{login, time.Now(), time.Now()}
	return token
}

// find returns the login of a token. Once in verifyEvery, shouldVerify tells one caller to ask a server about the login.
func (s *sessions) find(token string) (login client.Dialer, shouldVerify, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.all[sha256.Sum256([]byte(token))]
	if found == nil || time.Since(found.began) > sessionAge {
		return client.Dialer{}, false, false
	}
	if shouldVerify = time.Since(found.verifiedAt) > verifyEvery; shouldVerify {
		found.verifiedAt = time.Now()
	}
	return found.login, shouldVerify, true
}

func (s *sessions) end(token string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.all, sha256.Sum256([]byte(token)))
}

// stranger returns the sender of a request as somebody without a login.
func (d *Dashboard) stranger(r *http.Request) *person {
	p := &person{login: client.Dialer{TLS: d.options.Survey.Login.TLS, Name: userConnName}, from: r.RemoteAddr}
	if forwarded := r.Header.Get("X-Forwarded-For"); forwarded != "" && d.public != nil {
		p.from += " for " + text.Line(text.Head(forwarded, 200))
	}
	return p
}

var errLogin = text.Say("error.login")

// requiresLogin reports whether even the overview is only for those who have logged in.
func (d *Dashboard) requiresLogin() bool { return d.public != nil || d.options.RequireLogin }

// identify returns the sender of a request. The error is errLogin if a login is needed, or has ended.
func (d *Dashboard) identify(r *http.Request) (*person, error) {
	p := d.stranger(r)
	p.token = r.Header.Get(sessionHeader)
	if p.token == "" && !d.requiresLogin() {
		return p, nil
	}
	login, shouldVerify, ok := d.sessions.find(p.token)
	if !ok || shouldVerify && isWrongPassword(d.verify(d.ctx, login)) { // the user may have been deleted
		d.sessions.end(p.token)
		return nil, errLogin
	}
	p.login = login
	return p, nil
}

// isWrongPassword reports whether a login was rejected. A proxy with redis_auth answers as twemproxy does.
func isWrongPassword(err error) bool { return client.IsReply(err, "WRONGPASS", "ERR invalid password") }

type credentials struct {
	User     string `json:"user"`
	Password string `json:"password"`
}

// logIn begins a session if a server accepts the user.
func (d *Dashboard) logIn(r *http.Request, c credentials) (any, error) {
	select {
	case d.sessions.attempts <- struct{}{}:
		defer func() { <-d.sessions.attempts }()
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	who := d.stranger(r)
	who.login.User, who.login.Password, who.login.Auth = cmp.Or(text.Head(c.User, 200), "default"), c.Password, client.AuthAlways
	err := d.verify(r.Context(), who.login)
	if err == nil && d.requiresLogin() {
		// A user without a password accepts any. It is meant for a closed network, which the page would open.
		guess := who.login
		guess.Password = rand.Text()
		if err = d.verify(r.Context(), guess); err == nil {
			err = text.Say("error.nopass", who.name())
		} else if isWrongPassword(err) {
			err = nil
		}
	}
	if err != nil {
		_ = d.record(who, "login refused", "error", err.Error()) // the login fails anyway
		time.Sleep(failurePause)
		if isWrongPassword(err) {
			return nil, text.Say("error.password")
		}
		if refusal, ok := errors.AsType[*client.ReplyError](err); ok {
			return nil, errors.New(refusal.Text) // somebody without a login is told no addresses
		}
		return nil, err
	}
	if err := d.record(who, "login"); err != nil {
		return nil, err
	}
	return map[string]string{"token": d.sessions.begin(who.login), "user": who.name()}, nil
}

// verify asks a server with data whether it accepts a login; Sentinels only if no such server answers.
func (d *Dashboard) verify(ctx context.Context, login client.Dialer) error {
	login.Name = "" // the connection is closed after AUTH
	p, _ := d.survey.Overview()
	servers := p.Where(func(n *survey.Node) bool { return n.State != survey.Silent })
	order := []string{survey.Master, survey.Replica, survey.Proxy, survey.Sentinel, "", survey.Fenced, survey.Outdated}
	slices.SortStableFunc(servers, func(a, b *survey.Node) int { return slices.Index(order, a.Role) - slices.Index(order, b.Role) })
	var err error = text.Say("error.nobody")
	for _, n := range servers[:min(len(servers), triedMax)] {
		var c *reach.Conn
		if c, err = reach.Dial(ctx, n.Address, login); err == nil {
			c.Close()
		}
		if err == nil || client.IsReply(err) {
			return err
		}
	}
	return text.Say("error.nobody") // somebody without a login is told no addresses
}
