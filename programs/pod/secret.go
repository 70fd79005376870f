package pod

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"kvorum/certs"
)

const (
	accountFolder = "/var/run/secrets/kubernetes.io/serviceaccount/" // token of the pod, and authority of the API server
	requestMax    = 30 * time.Second
	replyBytesMax = 4 << 20 // a secret has 1 MiB at most
)

// secret is the part of a Secret of Kubernetes that this program reads and writes.
type secret struct {
	APIVersion string `json:"apiVersion,omitempty"`
	Kind       string `json:"kind,omitempty"`
	Metadata   struct {
		Name        string            `json:"name,omitempty"`
		Labels      map[string]string `json:"labels,omitempty"`
		Annotations map[string]string `json:"annotations,omitempty"`
	} `json:"metadata"`
	Type string            `json:"type,omitempty"`
	Data map[string][]byte `json:"data,omitempty"`
}

// makeSecret is the role "secret". It makes a secret unless it exists. In both cases the secret is marked, so that neither Helm
// nor Argo CD deletes it for not being among the rendered objects, as the secret of Bitnami's chart is after an upgrade.
func makeSecret(args []string) error {
	if len(args) < 3 || args[0] != "tls" && (args[0] != "password" || len(args) != 3) {
		return errors.New("usage: kvorum pod secret password NAME KEY, or kvorum pod secret tls NAME HOST [HOST]")
	}
	p := &set{}
	namespace, release, releaseNamespace := p.text("KVORUM_NAMESPACE"), p.text("KVORUM_RELEASE"), p.text("KVORUM_RELEASE_NAMESPACE")
	server := "https://" + net.JoinHostPort(p.text("KUBERNETES_SERVICE_HOST"), p.text("KUBERNETES_SERVICE_PORT"))
	if p.err != nil {
		return p.err
	}
	name := args[1]
	patch, err := connect(server + "/api/v1/namespaces/" + namespace + "/secrets/" + name)
	if err != nil {
		return err
	}
	var wanted, found secret
	wanted.Metadata.Annotations = map[string]string{
		"helm.sh/resource-policy": "keep", "argocd.argoproj.io/sync-options": "Prune=false", "argocd.argoproj.io/compare-options": "IgnoreExtraneous",
	}
	status, err := patch("", "application/merge-patch+json", &wanted, &found)
	if status != http.StatusNotFound {
		if err == nil && args[0] == "password" && len(found.Data[args[2]]) == 0 {
			err = fmt.Errorf("the secret %s exists, and has no key %s: name its key in auth.existingSecretPasswordKey, or delete it", name, args[2])
		}
		if err == nil {
			fmt.Printf("The secret %s exists, and stays as it is.\n", name)
		}
		return err
	}
	// With these marks, and as the manager of its fields, Helm may take the secret over if the values name a password later.
	wanted.APIVersion, wanted.Kind = "v1", "Secret"
	wanted.Metadata.Name, wanted.Metadata.Labels = name, map[string]string{"app.kubernetes.io/managed-by": "Helm"}
	wanted.Metadata.Annotations["meta.helm.sh/release-name"] = release
	wanted.Metadata.Annotations["meta.helm.sh/release-namespace"] = releaseNamespace
	if args[0] == "password" {
		wanted.Type, wanted.Data = "Opaque", map[string][]byte{args[2]: []byte(rand.Text())}
	} else if err := wanted.addCertificates(args[2:]); err != nil {
		return err
	}
	if _, err := patch("?fieldManager=helm", "application/apply-patch+yaml", &wanted, &found); err != nil {
		return err
	}
	fmt.Printf("The secret %s is new.\n", name)
	return nil
}

// addCertificates gives the secret a new authority, and a certificate for some host names.
func (s *secret) addCertificates(hosts []string) error {
	dir, err := os.MkdirTemp("", "certificates")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	s.Type, s.Data, err = "kubernetes.io/tls", map[string][]byte{}, certs.Create(dir, hosts...)
	for key, file := range map[string]string{"ca.crt": certs.CreatedCA, "tls.crt": certs.CreatedCert, "tls.key": certs.CreatedKey} {
		if err == nil {
			s.Data[key], err = os.ReadFile(filepath.Join(dir, file))
		}
	}
	return err
}

// connect returns a function that patches the secret at a URL of the API server, as the service account of the pod.
func connect(url string) (patch func(query, contentType string, in, out *secret) (status int, err error), err error) {
	token, err := os.ReadFile(accountFolder + "token")
	authority, err2 := os.ReadFile(accountFolder + "ca.crt")
	if err = cmp.Or(err, err2); err != nil {
		return nil, fmt.Errorf("the pod has no service account: %w", err)
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(authority)
	web := &http.Client{Timeout: requestMax, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: trusted}}}
	return func(query, contentType string, in, out *secret) (int, error) {
		body, err := json.Marshal(in)
		if err != nil {
			return 0, err
		}
		request, err := http.NewRequest(http.MethodPatch, url+query, bytes.NewReader(body))
		if err != nil {
			return 0, err
		}
		request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
		request.Header.Set("Content-Type", contentType)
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
		return reply.StatusCode, fmt.Errorf("the API server answers PATCH %s with %s: %s", request.URL.Path, reply.Status, refusal.Message)
	}, nil
}
