package chart

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"io"
	"net/http"
	"path"
	"slices"
	"strings"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	rbac "k8s.io/api/rbac/v1"

	"kvorum/certs"
)

// serveAPI is the API server, as far as the pods of the chart use it. The token of a service account is its name.
func (w *world) serveAPI() {
	dir := w.dir + "/api/"
	w.must(certs.Create(dir, apiHost))
	pair, err := tls.LoadX509KeyPair(dir+certs.CreatedCert, dir+certs.CreatedKey)
	w.must(err)
	l, err := tls.Listen("tcp", w.net.Gateway.String()+":443", &tls.Config{Certificates: []tls.Certificate{pair}})
	w.must(err)
	mux := http.NewServeMux()
	for pattern, handle := range map[string]func(*http.Request) (any, int){
		"PATCH /api/v1/namespaces/shop/secrets/{name}":          w.patchSecret,
		"PATCH /api/v1/namespaces/shop/pods/{name}":             w.patchPod,
		"GET /api/v1/namespaces/shop/pods/{name}":               w.getPod,
		"GET /apis/apps/v1/namespaces/shop/statefulsets/{name}": w.getStatefulSet,
	} {
		mux.HandleFunc(pattern, func(reply http.ResponseWriter, r *http.Request) {
			defer io.Copy(io.Discard, r.Body) // an unread body may close the connection while a refused pod still sends
			w.locked(func() {
				object, status := handle(r)
				reply.WriteHeader(status)
				_ = json.NewEncoder(reply).Encode(object) // the client reports a reply that is cut off
			})
		})
	}
	server := &http.Server{Handler: mux}
	go func() { _ = server.Serve(l) }() // until Close
	w.Cleanup(func() { server.Close() })
}

// may reports whether a role lets the sender of a request do something with the object that the request names.
func (w *world) may(r *http.Request, verb string) bool {
	account, resource := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), path.Base(path.Dir(r.URL.Path))
	return slices.ContainsFunc(every[rbac.RoleBinding](w.objects), func(b *rbac.RoleBinding) bool {
		return b.Subjects[0].Name == account && slices.ContainsFunc(find[rbac.Role](w.objects, b.RoleRef.Name).Rules, func(rule rbac.PolicyRule) bool {
			return slices.Contains(rule.Verbs, verb) && slices.Contains(rule.Resources, resource) && slices.Contains(rule.ResourceNames, r.PathValue("name"))
		})
	})
}

func (w *world) patchSecret(r *http.Request) (any, int) {
	s, applies := find[core.Secret](w.objects, r.PathValue("name")).DeepCopy(), path.Base(r.Header.Get("Content-Type")) == "apply-patch+yaml"
	switch {
	case !w.may(r, "patch") || s == nil && applies && !w.may(r, "create"):
		return nil, http.StatusForbidden
	case s == nil && !applies:
		return nil, http.StatusNotFound
	}
	if s = cmp.Or(s, &core.Secret{}); json.NewDecoder(r.Body).Decode(s) != nil {
		return nil, http.StatusBadRequest
	}
	w.objects[keyOf(s)] = s
	return s, http.StatusOK
}

// patchPod changes labels only.
func (w *world) patchPod(r *http.Request) (any, int) {
	var change struct {
		Metadata struct{ Labels map[string]*string }
	}
	p := w.pods[r.PathValue("name")]
	switch {
	case !w.may(r, "patch"):
		return nil, http.StatusForbidden
	case p == nil:
		return nil, http.StatusNotFound
	case r.Header.Get("Content-Type") != "application/merge-patch+json" || json.NewDecoder(r.Body).Decode(&change) != nil:
		return nil, http.StatusBadRequest
	}
	for key, value := range change.Metadata.Labels {
		if delete(p.labels, key); value != nil {
			p.labels[key] = *value
		}
	}
	return &core.Pod{}, http.StatusOK
}

func (w *world) getPod(r *http.Request) (any, int) {
	if !w.may(r, "get") {
		return nil, http.StatusForbidden
	}
	ready := map[bool]core.ConditionStatus{true: core.ConditionTrue, false: core.ConditionFalse}[w.pods[r.PathValue("name")].available()]
	return &core.Pod{Status: core.PodStatus{Conditions: []core.PodCondition{{Type: core.PodReady, Status: ready}}}}, http.StatusOK
}

func (w *world) getStatefulSet(r *http.Request) (any, int) {
	s := find[apps.StatefulSet](w.objects, r.PathValue("name"))
	switch {
	case !w.may(r, "get"):
		return nil, http.StatusForbidden
	case s == nil:
		return nil, http.StatusNotFound
	}
	return s, http.StatusOK
}
