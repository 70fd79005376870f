package release

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvorum/test/kube/node"
)

// backup runs a command of kvorum backup in the pod of the backup.
func (d *deployment) backup(words ...string) (string, error) {
	return node.Run(append([]string{"kubectl", "--namespace", d.namespace, "exec", "deployment/" + d.name + "-backup", "--", "kvorum", "backup"}, words...)...)
}

// awaitPoint waits for a recovery point that has all earlier writes, and returns its time.
func (d *deployment) awaitPoint() (at string) {
	d.Helper()
	after := time.Now().Add(time.Second) // the round of an earlier point may have begun before the call
	d.await("a new recovery point", func() string {
		list, err := d.backup("list", "/backup")
		for line := range strings.Lines(list) {
			_, last, _ := strings.Cut(strings.TrimSpace(line), " to ")
			if t, err := time.Parse(time.RFC3339, last); err == nil && t.After(after) {
				at = last
			}
		}
		return unless(at != "", list, err)
	})
	return at
}

// The backup follows the loss of a master's pod, and the command of the manual brings deleted keys back.
func TestBackupBringsKeysBack(t *testing.T) {
	t.Parallel()
	const backup = "{backup: {enabled: true, extraFlags: [--upload-every, 1s], persistence: {size: 1Gi}}, dashboard: {enabled: true, url: 'https://ops.example/'}}"
	for name, row := range map[string]struct {
		values  []string
		pod, to string
	}{
		"standalone":  {[]string{standalone}, masterPod, "my-redis-master:6379"},
		"replication": {[]string{oneReplica}, masterPod, "my-redis-master:6379"},
		"sentinels":   {[]string{sentinels}, "my-redis-node-0", "my-redis:26379"},
		"cluster":     {[]string{cluster, "cluster: {nodes: 3, replicas: 0}"}, "my-redis-cluster-0", "my-redis-cluster:6379"},
	} {
		t.Run(name, func(t *testing.T) {
			d := deploy(t, append(row.values, encrypted, backup)...)
			d.awaitPoint()
			d.during(func() {
				d.delete(row.pod)
				d.settle()
			})
			d.verify()
			at := d.awaitPoint()
			d.page(d.name+"-backup", ":9121/metrics", "kvorum_backup_newest_point_timestamp_seconds")
			d.page(d.name+"-dashboard", ":6619/", "<html")

			c := d.ledger.connect()
			for _, key := range d.keys {
				d.must(c.Del(t.Context(), key.Value).Err())
			}
			const dir = "/opt/bitnami/redis/certs/"
			_, err := d.backup("restore", "/backup", "--to", row.to, "--at", at, "--match", "key*",
				"--tls", "--cacert", dir+"ca.crt", "--cert", dir+"tls.crt", "--key", dir+"tls.key")
			d.must(err)
			d.verify()
		})
	}
}

// Package test/backup has a real S3 service. This one only shows that the pod trusts it, and has the keys of the secret.
func TestBackupReachesS3WithTheKeysOfASecret(t *testing.T) {
	d := newDeployment(t)
	var signed atomic.Bool
	s3 := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/bucket/shop/repository" && strings.Contains(r.Header.Get("Authorization"), "Credential=tester/") {
			signed.Store(true)
		}
		w.WriteHeader(http.StatusForbidden)
	}))
	public, key, err := ed25519.GenerateKey(nil)
	d.must(err)
	about := &x509.Certificate{IPAddresses: []net.IP{net.ParseIP(node.Address)}, NotAfter: time.Now().Add(24 * time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, about, about, public, key)
	d.must(err)
	d.must(s3.Listener.Close())
	s3.Listener, err = net.Listen("tcp", node.Address+":0")
	d.must(err)
	s3.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: key}}}
	s3.StartTLS()
	t.Cleanup(s3.Close)

	d.create("secrets", &core.Secret{ObjectMeta: meta.ObjectMeta{Name: "s3"}, Data: map[string][]byte{
		"AWS_ACCESS_KEY_ID": []byte("tester"), "AWS_SECRET_ACCESS_KEY": []byte("secret"),
		"ca.crt": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}),
	}})
	d.helm(standalone, "backup: {enabled: true, s3: {url: 's3://bucket/shop', existingSecret: s3, caSecret: s3, region: r, endpoint: '"+s3.URL+"'}}")
	d.await("a signed request", func() string { return unless(signed.Load(), "none") })
}
