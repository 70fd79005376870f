package pod

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"kvorum/certs"
)

// secretRequestMax is the longest time for a request about a secret.
const secretRequestMax = 30 * time.Second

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
	api, release, releaseNamespace := p.kubernetes(secretRequestMax), p.text("KVORUM_RELEASE"), p.text("KVORUM_RELEASE_NAMESPACE")
	if p.err != nil {
		return p.err
	}
	name := args[1]
	path := api.path("api/v1", "secrets/"+name)
	var wanted, found secret
	wanted.Metadata.Annotations = map[string]string{
		"helm.sh/resource-policy": "keep", "argocd.argoproj.io/sync-options": "Prune=false", "argocd.argoproj.io/compare-options": "IgnoreExtraneous",
	}
	status, err := api.patch(path, mergePatch, &wanted, &found)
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
	if _, err := api.patch(path+"?fieldManager=helm", "application/apply-patch+yaml", &wanted, &found); err != nil {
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
