package pod

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"
)

const (
	accountDir    = "/var/run/secrets/kubernetes.io/serviceaccount/" // token of the pod, and authority of the API server
	replyBytesMax = 4 << 20                                          // an object has 1.5 MiB at most
	mergePatch    = "application/merge-patch+json"
)

// kubernetes is the API server, as the service account of the pod may use it.
type kubernetes struct {
	address   string
	namespace string
	account   string        // directory with the token and the CA certificate; ends in a slash
	timeout   time.Duration // longest time for a request
}

func (p *set) kubernetes(timeout time.Duration) *kubernetes {
	return &kubernetes{
		address:   net.JoinHostPort(p.text("KUBERNETES_SERVICE_HOST"), p.text("KUBERNETES_SERVICE_PORT")),
		namespace: p.text("KVORUM_NAMESPACE"), account: accountDir, timeout: timeout,
	}
}

// path returns the path of an object of the namespace. group is "api/v1" or "apis/apps/v1", and object is such as "pods/NAME".
func (k *kubernetes) path(group, object string) string {
	return "/" + group + "/namespaces/" + k.namespace + "/" + object
}

// get reads the object at a path into out.
func (k *kubernetes) get(path string, out any) error {
	_, err := k.request(http.MethodGet, path, "", nil, out)
	return err
}

// patch changes the object at a path, and reads the changed object into out.
func (k *kubernetes) patch(path, contentType string, change, out any) (status int, err error) {
	body, err := json.Marshal(change)
	if err != nil {
		return 0, err
	}
	return k.request(http.MethodPatch, path, contentType, body, out)
}

// request reads the token each time, because Kubernetes renews it.
func (k *kubernetes) request(method, path, contentType string, body []byte, out any) (status int, err error) {
	token, err := os.ReadFile(k.account + "token")
	authority, err2 := os.ReadFile(k.account + "ca.crt")
	if err = cmp.Or(err, err2); err != nil {
		return 0, fmt.Errorf("the pod has no service account: %w", err)
	}
	request, err := http.NewRequest(method, "https://"+k.address+path, bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	if contentType != "" {
		request.Header.Set("Content-Type", contentType)
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(authority)
	web := &http.Client{Timeout: k.timeout, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: trusted}, DisableKeepAlives: true}}
	reply, err := web.Do(request)
	if err != nil {
		return 0, err
	}
	defer reply.Body.Close()
	text := json.NewDecoder(io.LimitReader(reply.Body, replyBytesMax))
	if reply.StatusCode/100 == 2 {
		return reply.StatusCode, text.Decode(out)
	}
	var refusal struct{ Message string }
	_ = text.Decode(&refusal) // without a message the status is all that is known
	return reply.StatusCode, fmt.Errorf("the API server answers %s %s with %s: %s", method, request.URL.Path, reply.Status, refusal.Message)
}
