package jodis

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"kvorum/route/codis"
)

// etcd keeps the entry as a key with a time to live.
type etcd struct {
	Options
	path string
	data []byte
	made bool
}

func (e *etcd) every() time.Duration { return e.Timeout / 3 }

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

func (e *etcd) call(method, address string, form url.Values) error {
	ctx, cancel := context.WithTimeout(context.Background(), exchangeMost)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, "http://"+strings.TrimPrefix(address, "http://")+"/v2/keys"+e.path, strings.NewReader(form.Encode()))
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
		return nil
	}
	text, _ := io.ReadAll(io.LimitReader(reply.Body, 200)) // the status says enough
	if reply.StatusCode == http.StatusNotFound && !strings.Contains(string(text), "errorCode") {
		return fmt.Errorf("%s: etcd needs the option --enable-v2", reply.Status)
	}
	return fmt.Errorf("%s: %s", reply.Status, strings.TrimSpace(string(text)))
}
