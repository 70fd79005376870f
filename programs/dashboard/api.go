package dashboard

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"time"

	"kvorum/admin/reach"
	"kvorum/admin/text"
	"kvorum/client"
	"kvorum/programs/dashboard/inspect"
	"kvorum/programs/dashboard/keys"
)

const (
	bodyBytesMax  = 32 << 20
	loginBytesMax = 8 << 10
	lineBytesMax  = 8 << 10         // longer lines of the console get no completion
	planBytesMax  = 64 << 10        // the dashboard keeps the requests of up to plansMax plans
	transferMax   = time.Minute     // longest time for reading a request or writing an answer
	discardWait   = 5 * time.Second // how long an answer waits for the rest of a body that no handler has read
)

// routes returns what the page can ask for. Files and the stream are asked for by GET, all else by a POST with JSON.
func (d *Dashboard) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /", d.serveFile)
	mux.HandleFunc("GET /api/stream", d.stream)
	mux.HandleFunc("POST /api/login", func(w http.ResponseWriter, r *http.Request) {
		var c credentials
		if decode(w, r, loginBytesMax, &c) {
			result, err := d.logIn(r, c)
			answer(w, result, err)
		}
	})
	handle(d, mux, "logout", d.logOut)
	handle(d, mux, "history", d.history)
	handle(d, mux, "compare", d.compare)
	handle(d, mux, "details", d.details)
	handle(d, mux, "search", d.search)
	handle(d, mux, "hot", d.hot)
	handle(d, mux, "read", d.read)
	handle(d, mux, "consumers", d.consumers)
	handle(d, mux, "change", d.change)
	handle(d, mux, "console", d.console)
	handleUpTo(d, mux, "complete", lineBytesMax, d.complete)
	handleUpTo(d, mux, "plan", planBytesMax, d.plan)
	handle(d, mux, "run", d.run)
	handle(d, mux, "job", d.job)
	return mux
}

// handle adds a request that needs a person.
func handle[T any](d *Dashboard, mux *http.ServeMux, name string, serve func(context.Context, *person, T) (any, error)) {
	handleUpTo(d, mux, name, bodyBytesMax, serve)
}

// handleUpTo adds a request that needs a person, and whose body has at most so many bytes.
func handleUpTo[T any](d *Dashboard, mux *http.ServeMux, name string, limit int64, serve func(context.Context, *person, T) (any, error)) {
	mux.HandleFunc("POST /api/"+name, func(w http.ResponseWriter, r *http.Request) {
		who, err := d.identify(r)
		if err != nil {
			answer(w, nil, err)
			return
		}
		var request T
		if decode(w, r, limit, &request) {
			result, err := serve(r.Context(), who, request)
			answer(w, result, err)
		}
	})
}

// decode reads the body of a request. If it returns false it has answered.
func decode(w http.ResponseWriter, r *http.Request, limit int64, into any) bool {
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(transferMax)) // every connection of the server has deadlines
	body := json.NewDecoder(http.MaxBytesReader(w, r.Body, limit))
	body.DisallowUnknownFields()
	if err := body.Decode(into); err != nil {
		answer(w, nil, text.Say("error.request", err))
		return false
	}
	_ = control.SetReadDeadline(time.Time{}) // every connection of the server has deadlines
	return true
}

// discardBody reads what a handler has left of a request. Otherwise the server may close the connection while a browser or a web proxy
// still sends, and the sender would see a broken connection instead of the reason for a refusal.
func discardBody(w http.ResponseWriter, r *http.Request) {
	if r.ContentLength != 0 {
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(discardWait)) // every connection of the server has deadlines
		_, _ = io.CopyN(io.Discard, r.Body, bodyBytesMax)                              // the answer is the same if the body is cut off
	}
}

// answer sends a result, or {"error": PHRASE}. The status 401 makes the page ask for a login.
func answer(w http.ResponseWriter, result any, err error) {
	status := http.StatusOK
	if err != nil {
		says := text.Of(err)
		status = http.StatusBadRequest
		switch {
		case says.Key == errLogin.Key, client.IsReply(err, "NOAUTH"):
			status, says = http.StatusUnauthorized, errLogin
		case client.IsReply(err, "NOPERM", "WRONGPASS"):
			status = http.StatusForbidden
		case errors.As(err, new(*reach.Silence)):
			status = http.StatusConflict // proxies replace the answers that have a status from 500 on
		}
		result = map[string]any{"error": says}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(transferMax)) // every connection of the server has deadlines
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(result) // the browser has gone
}

func (d *Dashboard) logOut(_ context.Context, who *person, _ struct{}) (any, error) {
	d.sessions.end(who.token)
	return struct{}{}, d.record(who, "logout")
}

func (d *Dashboard) history(_ context.Context, _ *person, r struct {
	Node    string
	Seconds int32
}) (any, error) {
	return d.survey.History(r.Node, time.Duration(r.Seconds)*time.Second), nil
}

func (d *Dashboard) compare(_ context.Context, _ *person, r struct {
	Series  uint8
	Seconds int32
}) (any, error) {
	return d.survey.Compare(int(r.Series), time.Duration(r.Seconds)*time.Second), nil
}

func (d *Dashboard) details(ctx context.Context, who *person, r struct{ Node, Part string }) (any, error) {
	p, _ := d.survey.Overview()
	return inspect.Details(ctx, p, who.login, r.Node, r.Part)
}

func (d *Dashboard) store(who *person, database int) keys.Store {
	p, _ := d.survey.Overview()
	return keys.Store{Overview: p, Login: who.login, Database: database}
}

func (d *Dashboard) search(ctx context.Context, who *person, r struct {
	keys.Query
	Database int
}) (any, error) {
	return d.store(who, r.Database).Search(ctx, r.Query)
}

func (d *Dashboard) hot(ctx context.Context, who *person, r struct{ Database int }) (any, error) {
	if err := d.record(who, "sample of requests"); err != nil {
		return nil, err
	}
	return d.store(who, r.Database).Hot(ctx)
}

func (d *Dashboard) read(ctx context.Context, who *person, r struct {
	keys.Place
	Database    int
	From, Match string
}) (any, error) {
	return d.store(who, r.Database).Read(ctx, r.Place, r.From, r.Match)
}

func (d *Dashboard) consumers(ctx context.Context, who *person, r struct {
	keys.Place
	Database   int
	Name, From string
}) (any, error) {
	return d.store(who, r.Database).ReadGroup(ctx, r.Place, r.Name, r.From)
}

func (d *Dashboard) complete(_ context.Context, _ *person, r struct{ Text string }) (any, error) {
	return keys.Complete(r.Text), nil
}

func (d *Dashboard) change(ctx context.Context, who *person, r struct {
	keys.Change
	Database int
}) (any, error) {
	details := []any{"do", text.Head(r.Do, 20), "key", text.Head(r.Key, 500), "database", r.Database}
	if err := d.record(who, "key", details...); err != nil {
		return nil, err
	}
	place, err := d.store(who, r.Database).Change(ctx, r.Change)
	if err != nil {
		outcome := "key not changed"
		if text.Of(err).Key == keys.ResultUnknown {
			outcome = "key change unanswered"
		}
		_ = d.record(who, outcome, append(details, "error", text.Of(err).Error())...) // the first error is the one to tell
	}
	return place, err
}

func (d *Dashboard) console(ctx context.Context, who *person, r struct {
	keys.Line
	Database int
}) (any, error) {
	if err := d.record(who, "console", "command", r.ForLog(), "node", text.Head(r.Node, 300), "database", r.Database, "confirmed", r.Confirmed); err != nil {
		return nil, err
	}
	return d.store(who, r.Database).Run(ctx, r.Line)
}
