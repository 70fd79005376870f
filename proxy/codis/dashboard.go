package codis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"kvorum/client/resolve"
)

// StatusFailed is the status of HTTP with which the programs of Codis report an error; the body is a Failure.
const StatusFailed = 800

// Failure is the body of a reply with StatusFailed.
type Failure struct {
	Cause string
	Stack []struct{}
}

// Dashboard is the address of a codis-dashboard, HOST:PORT.
type Dashboard string

// Overview is what a dashboard knows.
type Overview struct {
	Model struct {
		Product string `json:"product_name"`
	} `json:"model"`
	Stats struct {
		Slots []struct {
			ID     int `json:"id"`
			Action struct {
				State string `json:"state"` // "" or "pending" unless the slot is moving
			} `json:"action"`
		} `json:"slots"`
		Proxy struct {
			Models []Proxy `json:"models"`
		} `json:"proxy"`
	} `json:"stats"`
	Slots []*Slot `json:"-"` // the table that the proxies get
}

// Overview asks the dashboard for all that it knows.
func (d Dashboard) Overview(ctx context.Context) (*Overview, error) {
	o := &Overview{}
	err := d.call(ctx, http.MethodGet, "/topom", o)
	if err == nil {
		err = d.call(ctx, http.MethodGet, "/topom/slots", &o.Slots)
	}
	for i, s := range o.Slots {
		if err == nil && (s.Check() != nil || s.ID != i) {
			err = fmt.Errorf("dashboard %s: slot %d cannot be read", d, i)
		}
	}
	if err == nil && (len(o.Slots) != SlotCount || o.Model.Product == "") {
		err = fmt.Errorf("%s is no dashboard of Codis 3", d)
	}
	return o, err
}

// Online has the dashboard add the proxy with an admin address, or renew its entry, and give it the slots.
func (d Dashboard) Online(ctx context.Context, product, admin string) error {
	return d.call(ctx, http.MethodPut, "/api/topom/proxy/online/"+Auth(product)+"/"+admin, new(any))
}

// DisableMoves keeps the dashboard from moving slots, until it is restarted or told otherwise.
func (d Dashboard) DisableMoves(ctx context.Context, product string) error {
	return d.call(ctx, http.MethodPut, "/api/topom/slots/action/disabled/"+Auth(product)+"/1", new(any))
}

func (d Dashboard) call(ctx context.Context, method, path string, result any) error {
	const replyBytesMax = 256 << 20
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, "http://"+string(d)+path, nil)
	if err != nil {
		return fmt.Errorf("dashboard %q: the address must be HOST:PORT", string(d))
	}
	reply, err := Client().Do(request)
	if inner := (*url.Error)(nil); errors.As(err, &inner) {
		err = inner.Err
	}
	if err != nil {
		return fmt.Errorf("dashboard %s: %w", d, err)
	}
	defer reply.Body.Close()
	body := json.NewDecoder(io.LimitReader(reply.Body, replyBytesMax))
	if reply.StatusCode != http.StatusOK {
		f := Failure{Cause: reply.Status}
		_ = body.Decode(&f) // without a cause the status says what is wrong
		return fmt.Errorf("dashboard %s: %s", d, f.Cause)
	}
	if err := body.Decode(result); err != nil {
		return fmt.Errorf("dashboard %s: its reply cannot be read: %w", d, err)
	}
	return nil
}

// Client returns a client of HTTP that talks to the address that it is given and to no other, and keeps no connection.
func Client() *http.Client {
	return &http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true, DialContext: resolve.Default.DialContext},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}
