package coordinator

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"kvorum/proxy/codis"
)

// etcd keeps the entry as a key with a time to live.
type etcd struct {
	Options
	path string
	data []byte
	made bool
}

func (e *etcd) every() time.Duration { return min(e.Timeout/3, checkEvery) }

func (e *etcd) renew(address string) error {
	ttl := strconv.Itoa(max(int(e.Timeout.Seconds()), 1))
	if e.made && e.call(http.MethodPut, address, url.Values{"ttl": {ttl}, "refresh": {"true"}, "prevExist": {"true"}}) == nil { // wakes no client
		return nil
	}
	err := e.call(http.MethodPut, address, url.Values{"ttl": {ttl}, "value": {string(e.data)}})
	e.made = err == nil
	return err
}

func (e *etcd) remove(address string) error { return e.call(http.MethodDelete, address, nil) }

func (e *etcd) read(address string) ([]byte, error) {
	var reply struct{ Node struct{ Value string } }
	err := e.exchange(http.MethodGet, address, "?quorum=true", nil, &reply)
	return []byte(reply.Node.Value), err
}

func (e *etcd) call(method, address string, form url.Values) error {
	return e.exchange(method, address, "", form, new(any))
}

// exchange sends a request about the entry, and reads the JSON of the reply into result.
func (e *etcd) exchange(method, address, query string, form url.Values, result any) error {
	ctx, cancel := context.WithTimeout(context.Background(), exchangeMax)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, "http://"+strings.TrimPrefix(address, "http://")+"/v2/keys"+e.path+query, strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if user, password, ok := strings.Cut(e.Auth, ":"); ok {
		request.SetBasicAuth(user, password)
	}
	reply, err := codis.Client().Do(request)
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	if reply.StatusCode == http.StatusOK || reply.StatusCode == http.StatusCreated {
		return json.NewDecoder(io.LimitReader(reply.Body, messageBytesMax)).Decode(result)
	}
	text, _ := io.ReadAll(io.LimitReader(reply.Body, 200)) // the status says enough
	switch {
	case reply.StatusCode != http.StatusNotFound:
		return fmt.Errorf("%s: %s", reply.Status, strings.TrimSpace(string(text)))
	case strings.Contains(string(text), "errorCode"):
		return errNoEntry
	}
	return fmt.Errorf("%s: etcd needs the option --enable-v2", reply.Status)
}
