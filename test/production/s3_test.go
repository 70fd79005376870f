package production

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"maps"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	hubAddress = "10.70.0.254"           // of this process, in the network of tools/hosts.sh
	s3Endpoint = "https://" + hubAddress // nothing listens there
	s3Key      = "tester"
	s3CAFile   = "/etc/ssl/s3-ca.crt"
)

// s3 is a bucket in memory, which the hosts reach only through a proxy. Its certificate is its own CA.
// It checks the ID of the key, but no signature.
type s3 struct {
	proxy, ca string
	isDown    atomic.Bool

	mu      sync.Mutex
	objects map[string][]byte
}

func (t *trial) startS3() *s3 {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	must(t.T, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), IPAddresses: []net.IP{net.ParseIP(hubAddress)}, NotAfter: time.Now().Add(24 * time.Hour),
		IsCA: true, BasicConstraintsValid: true,
	}
	template.Subject.CommonName = "s3"
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	must(t.T, err)

	s := &s3{ca: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), objects: map[string][]byte{}}
	server := httptest.NewUnstartedServer(s)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}
	server.StartTLS()
	t.Cleanup(func() { server.Config.Close() }) // server.Close would wait for the requests of hosts that are off
	s.proxy = t.startProxyTo(server.Listener.Addr().String())
	return s
}

// startProxyTo starts an HTTP proxy whose tunnels all lead to one address, and returns its URL.
func (t *trial) startProxyTo(address string) string {
	listener, err := net.Listen("tcp", hubAddress+":0")
	must(t.T, err)
	t.Cleanup(func() { listener.Close() })
	go http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		far, err := net.Dial("tcp", address)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		defer far.Close()
		near, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer near.Close()
		fmt.Fprint(near, "HTTP/1.1 200 OK\r\n\r\n")
		go io.Copy(far, near)
		_, _ = io.Copy(near, far) // however the tunnel ends
	}))
	return "http://" + listener.Addr().String()
}

func (s *s3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	fail := func(status int, code string) {
		http.Error(w, fmt.Sprintf("<Error><Code>%s</Code><Message>%[1]s</Message></Error>", code), status)
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	name := strings.TrimPrefix(r.URL.Path, "/backups/")
	w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))

	s.mu.Lock()
	defer s.mu.Unlock()
	switch content, found := s.objects[name]; {
	case s.isDown.Load():
		fail(http.StatusServiceUnavailable, "SlowDown")
	case !strings.Contains(r.Header.Get("Authorization"), "Credential="+s3Key+"/"):
		fail(http.StatusForbidden, "InvalidAccessKeyId")
	case r.Method == http.MethodPut:
		s.objects[name] = body
	case r.Method == http.MethodDelete:
		delete(s.objects, name)
		w.WriteHeader(http.StatusNoContent)
	case r.URL.Query().Has("list-type"):
		fmt.Fprint(w, "<ListBucketResult>")
		for _, key := range slices.Sorted(maps.Keys(s.objects)) {
			if strings.HasPrefix(key, r.URL.Query().Get("prefix")) {
				fmt.Fprintf(w, "<Contents><Key>%s</Key></Contents>", key)
			}
		}
		fmt.Fprint(w, "</ListBucketResult>")
	case !found:
		fail(http.StatusNotFound, "NoSuchKey")
	default:
		w.Header().Set("Content-Length", fmt.Sprint(len(content)))
		_, _ = w.Write(content) // the host may have been killed
	}
}

// trustS3 gives hosts the file of the CA.
func (t *trial) trustS3(s *s3, names string) {
	t.run(fmt.Sprintf("for host in %s; do echo '%s' | ssh $host 'sudo mkdir -p /etc/ssl && sudo tee %s' >/dev/null; done", names, s.ca, s3CAFile))
}

// backUpTo follows "With kvorum init" in docs/ops/backup.md, up to the second kvorum init.
func (t *trial) backUpTo(s *s3, initLine string) {
	t.run(fmt.Sprintf(`%s --backup s3://backups/shop
cat >>shop/backup.env <<'END'
export AWS_ACCESS_KEY_ID=%s
export AWS_SECRET_ACCESS_KEY="secret"
AWS_REGION=us-east-1
AWS_ENDPOINT_URL=%s
SSL_CERT_FILE=%s
HTTPS_PROXY=%s
OPTIONS=--upload-every 1s \
  --keep 30d
END
%[1]s`, initLine, s3Key, s3Endpoint, s3CAFile, s.proxy))
}

// awaitBackedUp writes a key through a host, and waits until sudo kvorum backup finds it in the repository.
func (t *trial) awaitBackedUp(host, key string) {
	t.Helper()
	t.eventually(fmt.Sprintf("kvorum cli -h %s -p 6629 -e SET %s saved", host, key))
	t.eventually(fmt.Sprintf("ssh %s 'sudo rm -f m.rdb; sudo kvorum backup restore s3://backups/shop --rdb m.rdb --match %s && sudo grep -q %[2]s m.rdb'", host, key))
}
