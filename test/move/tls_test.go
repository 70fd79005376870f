package move

import (
	"fmt"
	"path/filepath"
	"testing"

	"kvorum/certs/certstest"
	"kvorum/test/cluster"
	"kvorum/test/peer"
)

// newSecureWorld returns a world whose cluster speaks nothing but TLS, the options of the import for it, and the files that a proxy needs.
func newSecureWorld(t *testing.T) (w *world, a *certstest.Authority, own certstest.Pair, options string) {
	w, a = newPlace(t), certstest.New(t)
	w.cluster, own = cluster.StartSecure(t, a, "kkk", ""), a.Client("mover")
	return w, a, own, fmt.Sprintf("--tls --cacert %s --cert %s --key %s", a.File, own.Cert, own.Key)
}

// thereAndBack moves the keys to the cluster and back while clients count, and has a proxy read its file again in between.
func (w *world) thereAndBack(options string) {
	p := w.proxies[0]
	c := w.connect(p.sock)
	c.writeSamples()
	cs := w.startClients()
	w.imports(options, 0, "The cluster has all keys")
	c.Await("INFO proxy", "pool_kind:cluster")
	c.wantSamples()
	w.reload(p, w.read(p.args[1]), "has been read again")
	cs.awaitProgress()
	w.imports(options+" --back --yes", 0, "The old servers have all keys")
	c.wantSamples()
	cs.awaitProgress()
}

// A pool moves to a cluster that wants TLS and certificates, whether its old servers want them or not.
func TestPoolMovesWithTLS(t *testing.T) {
	t.Parallel()
	for _, secureOld := range []bool{false, true} {
		t.Run(fmt.Sprint("server_tls ", secureOld), func(t *testing.T) {
			t.Parallel()
			w, a, own, options := newSecureWorld(t)
			port := peer.ReservePort(t)
			args := []string{"--port", fmt.Sprint(port)}
			if secureOld {
				args = peer.SecureArgs(a, port)
			}
			peer.StartOracle(t, append(append(args, "--bind", "127.0.0.1"), oldArgs...)...)
			file := func(name, authorities string) (sock, path string) {
				sock = filepath.Join(w.dir, name)
				return sock, w.write(name+".yml", poolText(sock, []string{fmt.Sprint("127.0.0.1:", port)}, []string{
					"moves_to: " + w.nodes(), "moves_to_tls: true", fmt.Sprint("server_tls: ", secureOld),
					"server_tls_ca_cert_file: " + authorities, "server_tls_cert_file: " + own.Cert, "server_tls_key_file: " + own.Key,
				}))
			}
			sock, path := file("proxy", a.File)
			w.from = []string{"--from-pool", path}
			w.startProxy(sock, path)
			w.thereAndBack(options)
			w.awaitLog(w.startProxy(file("doubter", certstest.New(t).File)), "unknown authority")
		})
	}
}

// Codis moves to a cluster that wants TLS and certificates.
func TestCodisMovesWithTLS(t *testing.T) {
	t.Parallel()
	w, a, own, options := newSecureWorld(t)
	c := w.startCodis("sync", 2)
	c.assign()
	c.startMember(fmt.Sprintf("moves_to = '%s'\nmoves_to_tls = true\nserver_tls_ca_cert_file = '%s'\nserver_tls_cert_file = '%s'\nserver_tls_key_file = '%s'",
		w.nodes(), a.File, own.Cert, own.Key), "--dashboard", c.dashboard)
	w.thereAndBack(options)
}
