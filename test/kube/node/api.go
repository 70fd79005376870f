package node

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"

	core "k8s.io/api/core/v1"
)

// API is the API server, with the permissions of an administrator. A request costs far less CPU than a run of kubectl.
type API struct {
	web   *http.Client
	token string
}

func newAPI(token string) (*API, error) {
	ca, err := os.ReadFile(certFile)
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(ca)
	return &API{&http.Client{Transport: &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: true}}, token}, err
}

func (a *API) open(ctx context.Context, method, path string, body []byte) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, method, server+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+a.token)
	request.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	reply, err := a.web.Do(request)
	if err != nil {
		return nil, err
	}
	if reply.StatusCode/100 != 2 {
		defer reply.Body.Close()
		text, _ := io.ReadAll(reply.Body) // the status is reported without a text, too
		return nil, fmt.Errorf("%s %s: %s: %s", method, path, reply.Status, text)
	}
	return reply.Body, nil
}

// Do sends a request with the body in, and decodes the reply into out. Both may be nil. PATCH is a JSON merge patch.
func (a *API) Do(method, path string, in, out any) (err error) {
	var body []byte
	if in != nil {
		if body, err = json.Marshal(in); err != nil {
			return err
		}
	}
	reply, err := a.open(context.Background(), method, path, body)
	if err != nil {
		return err
	}
	defer reply.Close()
	if out == nil {
		return nil
	}
	return json.NewDecoder(reply).Decode(out)
}

// Watch calls changed for each object of the collection at path, and then for each change. It returns nil when ctx is done.
func Watch[T any](ctx context.Context, a *API, path string, changed func(object *T, deleted bool)) error {
	reply, err := a.open(ctx, http.MethodGet, path+"?watch=true&resourceVersion=0&timeoutSeconds=86400", nil)
	if err == nil {
		defer reply.Close()
		for events := json.NewDecoder(reply); err == nil; {
			var event struct {
				Type   string
				Object T
			}
			if err = events.Decode(&event); err == nil {
				changed(&event.Object, event.Type == "DELETED")
			}
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("the watch of %s has ended: %w", path, err)
}

// nodeReady returns an error until the scheduler may give pods to the node.
func (a *API) nodeReady() error {
	var n core.Node
	if err := a.Do(http.MethodGet, "/api/v1/nodes/"+Name, nil, &n); err != nil {
		return err
	}
	isReady := func(c core.NodeCondition) bool { return c.Type == core.NodeReady && c.Status == core.ConditionTrue }
	if !slices.ContainsFunc(n.Status.Conditions, isReady) || len(n.Spec.Taints) > 0 {
		return fmt.Errorf("the node is not ready: %v %v", n.Status.Conditions, n.Spec.Taints)
	}
	return nil
}

// lowerCPURequests has the API server set the CPU request of every container to 1m. The requests of a few releases would fill a
// small machine, although their pods are mostly idle.
func (a *API) lowerCPURequests() error {
	const group = "/apis/admissionregistration.k8s.io/v1beta1/"
	const patch = `object.spec.containers.transformList(i, c, has(c.resources.requests), ` +
		`JSONPatch{op: 'add', path: '/spec/containers/' + string(i) + '/resources/requests/cpu', value: '1m'})`
	return errors.Join(
		a.Do(http.MethodPost, group+"mutatingadmissionpolicies", json.RawMessage(`{"metadata": {"name": "idle"}, "spec": {
			"matchConstraints": {"resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}]},
			"reinvocationPolicy": "Never", "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": "`+patch+`"}}]}}`), nil),
		a.Do(http.MethodPost, group+"mutatingadmissionpolicybindings", json.RawMessage(`{"metadata": {"name": "idle"}, "spec": {"policyName": "idle"}}`), nil))
}

// requestsAreLowered returns an error until the policy of lowerCPURequests is in force.
func (a *API) requestsAreLowered() error {
	var pod core.Pod
	err := a.Do(http.MethodPost, "/api/v1/namespaces/default/pods?dryRun=All", json.RawMessage(`{"metadata": {"name": "p"},
		"spec": {"containers": [{"name": "c", "image": "i", "resources": {"requests": {"cpu": "1"}}}]}}`), &pod)
	if err == nil && pod.Spec.Containers[0].Resources.Requests.Cpu().MilliValue() != 1 {
		return errors.New("pods keep their CPU requests")
	}
	return err
}
