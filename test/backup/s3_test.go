package backup

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"kvorum/admin/backup"
	"kvorum/admin/backup/store"
	"kvorum/internal/child"
	"kvorum/internal/wait"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

const accessKey, secretKey = "tester", "s3-secret-0f-the-test"

// startSeaweedFS starts an S3 service with the bucket "backups", and returns its address.
func startSeaweedFS(t *testing.T) string {
	program := os.Getenv("SEAWEEDFS")
	if program == "" {
		t.Skip("SEAWEEDFS does not name the program weed: run make backup")
	}
	dir := t.TempDir()
	users := fmt.Sprintf(`{"identities":[{"name":"tester","credentials":[{"accessKey":%q,"secretKey":%q}],"actions":["Admin","Read","Write","List"]}]}`, accessKey, secretKey)
	if err := os.WriteFile(filepath.Join(dir, "s3.json"), []byte(users), 0o600); err != nil {
		t.Fatal(err)
	}
	port := peer.ReservePort(t)
	args := []string{"server", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-dir=" + dir, "-master.telemetry=false", "-master.volumeSizeLimitMB=100", "-volume.max=30",
		"-s3", "-s3.port.iceberg=0", "-s3.config=" + dir + "/s3.json", "-s3.port=" + strconv.Itoa(port), "-s3.localSocket=" + dir + "/s3", "-filer.localSocket=" + dir + "/filer"}
	for _, name := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc", "s3.port.grpc"} {
		args = append(args, fmt.Sprintf("-%s=%d", name, peer.ReservePort(t)))
	}
	cmd, log := exec.Command(program, args...), &child.Log{}
	cmd.Dir = dir
	p, err := child.Start(cmd, log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Kill() })
	address := "127.0.0.1:" + strconv.Itoa(port)
	c, err := minio.New(address, &minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""), MaxRetries: 1})
	if err != nil {
		t.Fatal(err)
	}
	wait.For(t, "the bucket", func() bool { return c.MakeBucket(context.Background(), "backups", minio.MakeBucketOptions{}) == nil }, func() { t.Log(log.Tail()) })
	return address
}

// cutShort is a request body that breaks off.
type cutShort struct{}

func (cutShort) Read([]byte) (int, error) { return 0, io.ErrUnexpectedEOF }

func TestHistoryInS3(t *testing.T) {
	service := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: startSeaweedFS(t)})
	service.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	var fault atomic.Value
	var failed atomic.Int64
	fault.Store("")
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		kind := fault.Load()
		if kind != "" && r.Method == http.MethodPut {
			failed.Add(1)
			switch kind {
			case "refuses":
				http.Error(w, "slow down", http.StatusServiceUnavailable)
				return
			case "hangs":
				_, _ = io.Copy(io.Discard, r.Body)
				<-r.Context().Done()
				return
			case "cuts":
				r.Body = io.NopCloser(io.MultiReader(io.LimitReader(r.Body, r.ContentLength/2), cutShort{}))
			}
		}
		service.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	env := map[string]string{"AWS_ENDPOINT_URL": front.URL, "AWS_ACCESS_KEY_ID": accessKey, "AWS_SECRET_ACCESS_KEY": secretKey}
	r := &repository{t: t, location: "s3://backups/shop/"}
	for name, value := range env {
		r.env = append(r.env, name+"="+value)
	}
	var err error
	r.store, err = store.Open(r.location, func(name string) string { return env[name] })
	if err != nil {
		t.Fatal(err)
	}
	source := server(t, true)
	source.Must("DEBUG", "POPULATE", "200000", "key", "100")
	h := startHistory(r, []deploy.Node{source}, "a")
	p := r.start("--from", address(source))
	r.awaitPoint()
	for _, kind := range []string{"refuses", "cuts", "hangs"} {
		before := failed.Load()
		fault.Store(kind)
		wait.For(t, "an upload that fails", func() bool { return failed.Load() > before })
		h.awaitWrites()
		fault.Store("")
		r.awaitPoint()
	}
	h.check()
	p.End(time.Minute, true)
	if strings.Contains(p.log.Text(), secretKey) {
		t.Errorf("the log has the secret key:\n%s", p.log.Text())
	}
	oldest := r.names("points/")[0]
	f := r.follow([]string{address(source)}, func(o *backup.Options) { o.Keep, o.ShortenNow = time.Second, true })
	wait.For(t, "the retention", func() bool { return r.names("points/")[0] != oldest })
	f.stop()
	r.must("verify")
	r.env = append(r.env, "AWS_SECRET_ACCESS_KEY=wrong")
	r.fails("signature", "list")
}

// A directory of more than one page is listed by prefixes.
func TestLargeDirectoryInS3(t *testing.T) {
	env := map[string]string{"AWS_ENDPOINT_URL": "http://" + startSeaweedFS(t), "AWS_ACCESS_KEY_ID": accessKey, "AWS_SECRET_ACCESS_KEY": secretKey}
	s, err := store.Open("s3://backups/shop", func(name string) string { return env[name] })
	if err != nil {
		t.Fatal(err)
	}
	var want, have []string
	for n := range 2500 {
		want = append(want, fmt.Sprintf("log/id/%019d-x", n*7))
		if err := s.Put(t.Context(), want[n], nil); err != nil {
			t.Fatal(err)
		}
	}
	err = store.ListNumbered(t.Context(), s, "log/", func(name string) { have = append(have, name) })
	slices.Sort(have)
	if err != nil || !slices.Equal(have, want) {
		t.Errorf("%d of %d names: %v", len(have), len(want), err)
	}
}
