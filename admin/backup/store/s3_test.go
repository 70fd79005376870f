package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7"

	"kvorum/internal/s3mock"
)

func start(t *testing.T, b *s3mock.Bucket, objects map[string][]byte) Store {
	b.Start(objects)
	t.Cleanup(b.Close)
	s, err := Open(s3mock.Location, b.Getenv)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestEveryRequestIsRetried(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	s := start(t, &s3mock.Bucket{PageSize: 1, Intercept: func(_ string, w http.ResponseWriter, _ *http.Request) bool {
		fails := requests.Add(1)%2 == 1
		if fails {
			s3mock.Fail(w, http.StatusServiceUnavailable, "SlowDown")
		}
		return fails
	}}, map[string][]byte{"d/a": []byte("x"), "d/b": nil})
	var names []string
	data, err := s.Get(t.Context(), "d/a")
	err = errors.Join(err, s.Put(t.Context(), "d/c", data), s.Delete(t.Context(), "d/a"), s.List(t.Context(), "d/", func(n string) { names = append(names, n) }))
	if err != nil || string(data) != "x" || fmt.Sprint(names) != "[d/b d/c]" || requests.Load() != 10 {
		t.Errorf("%v, %q, %v after %d requests", err, data, names, requests.Load())
	}
}

func TestRegionIsTakenFromARefusal(t *testing.T) {
	t.Parallel()
	b := &s3mock.Bucket{Intercept: func(_ string, w http.ResponseWriter, r *http.Request) bool {
		switch {
		case r.URL.Query().Has("location"):
			s3mock.Fail(w, http.StatusForbidden, "AccessDenied")
		case !strings.Contains(r.Header.Get("Authorization"), "/eu-west-1/"):
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprint(w, "<Error><Code>AuthorizationHeaderMalformed</Code><Region>eu-west-1</Region></Error>")
		default:
			return false
		}
		return true
	}}
	start(t, b, map[string][]byte{"a": []byte("x")})
	s, err := Open(s3mock.Location, func(name string) string {
		if strings.HasSuffix(name, "REGION") {
			return ""
		}
		return b.Getenv(name)
	})
	if err != nil {
		t.Fatal(err)
	}
	if data, err := s.Get(t.Context(), "a"); err != nil || string(data) != "x" {
		t.Errorf("%q, %v", data, err)
	}
}

func TestRetriesEndAfterTheStatedTime(t *testing.T) {
	for want, failure := range map[time.Duration]error{
		0:                minio.ErrorResponse{StatusCode: http.StatusForbidden},
		15 * time.Second: errors.New("connection refused"),
		5 * time.Minute:  minio.ErrorResponse{StatusCode: http.StatusInternalServerError},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := new(retrier).retry(t.Context(), func() error { return failure })
			if took := time.Since(began); err == nil || took < want || took > want+backoffMax {
				t.Errorf("%v after %v, want %v", err, took, want)
			}
		})
	}
}

// breaking is a reply that breaks off after four bytes.
type breaking struct{ http.ResponseWriter }

func (w breaking) Write(p []byte) (int, error) {
	n, _ := w.ResponseWriter.Write(p[:min(len(p), 4)])
	return n, io.ErrShortWrite
}

func TestDownloadResumes(t *testing.T) {
	t.Parallel()
	b := &s3mock.Bucket{}
	b.Intercept = func(verb string, w http.ResponseWriter, r *http.Request) bool {
		b.Answer(verb, breaking{w}, r)
		return true
	}
	if data, err := start(t, b, map[string][]byte{"a": []byte(digits)}).Get(t.Context(), "a"); err != nil || string(data) != digits {
		t.Errorf("%q, %v", data, err)
	}
}

func TestPutCanBeRepeatedInALockedBucket(t *testing.T) {
	s := start(t, &s3mock.Bucket{Locked: true}, map[string][]byte{"a": []byte("x")})
	if same, other := s.Put(t.Context(), "a", []byte("x")), s.Put(t.Context(), "a", []byte("y")); same != nil || other == nil {
		t.Errorf("the same content: %v; another: %v", same, other)
	}
}

func TestParallelListingHasEachObjectOnce(t *testing.T) {
	for seed := range uint64(6) {
		random, objects := rand.New(rand.NewPCG(seed, 0)), map[string][]byte{}
		for dir, step := range []int64{1, 50, 90_000} {
			for n, at := 0, random.Int64N(2000); n < 300; n, at = n+1, at+random.Int64N(step) {
				objects[fmt.Sprintf("log/%d/%09d-%d", dir, at, n)] = nil
			}
		}
		var continued atomic.Int64
		s := start(t, &s3mock.Bucket{PageSize: 10, Unsorted: seed%3 > 0, Intercept: func(_ string, w http.ResponseWriter, r *http.Request) bool {
			query := r.URL.Query()
			if query.Get("prefix") == "log/2/" && query.Has("continuation-token") {
				continued.Add(1)
			}
			refuses := seed%3 == 2 && !strings.HasSuffix(query.Get("prefix"), "/") // as a directory bucket does
			if refuses {
				s3mock.Fail(w, http.StatusBadRequest, "InvalidRequest")
			}
			return refuses
		}}, objects)
		var names []string
		err := ListNumbered(t.Context(), s, "log/", func(name string) { names = append(names, name) })
		slices.Sort(names)
		if err != nil || !slices.Equal(names, slices.Sorted(maps.Keys(objects))) || (continued.Load() > 0) != (seed%3 == 2) {
			t.Errorf("seed %d: %v, %d of %d names, %d pages one after the other", seed, err, len(names), len(objects), continued.Load())
		}
	}
}

func TestMisspelledBucketIsNoDirectory(t *testing.T) {
	for location, ok := range map[string]bool{"s3:b/p": false, "S3:/b": false, "s3//b": false, "./s3:b": true, "s3/b": true} {
		if _, err := Open(location, nil); (err == nil) != ok {
			t.Errorf("%s: %v", location, err)
		}
	}
}

// chooseProvider sends no request.
func TestNoProviderStandsInForAnother(t *testing.T) {
	for want, env := range map[string]map[string]string{
		"AWS_ACCESS_KEY_ID":                {},
		"must be profile":                  {providerVariable: "auto"},
		"needs the variable AWS_WEB":       {providerVariable: "web-identity"},
		"needs the variable AWS_CONTAINER": {providerVariable: "container"},
		"conflicts":                        {providerVariable: "instance", "AWS_WEB_IDENTITY_TOKEN_FILE": "token"},
	} {
		if _, err := chooseProvider(func(name string) string { return env[name] }); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v", env, err)
		}
	}
}

// isolate replaces the machine's AWS variables: every endpoint is a mock, and every file is in dir.
func isolate(t *testing.T, b *s3mock.Bucket, issuer, dir string) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	for _, variable := range append(b.Env(), "AWS_ENDPOINT_URL_STS="+issuer, "AWS_EC2_METADATA_SERVICE_ENDPOINT="+issuer,
		"HOME="+dir, "AWS_CONFIG_FILE="+dir+"/config", "AWS_SHARED_CREDENTIALS_FILE="+dir+"/credentials") {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
}

func TestExpiredCredentialsAreRenewed(t *testing.T) {
	var valid atomic.Value // the key that is issued and accepted
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch expiry := time.Now().Add(time.Hour).UTC().Format(time.RFC3339); {
		case r.Method == http.MethodPost:
			fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult>
				<Credentials><AccessKeyId>%s</AccessKeyId><SecretAccessKey>s</SecretAccessKey><Expiration>%s</Expiration></Credentials>
				</AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`, valid.Load(), expiry)
		case strings.HasSuffix(r.URL.Path, "/role"):
			fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":%q,"SecretAccessKey":"s","Expiration":%q}`, valid.Load(), expiry)
		default:
			fmt.Fprint(w, "role")
		}
	}))
	defer issuer.Close()
	b := &s3mock.Bucket{Intercept: func(_ string, w http.ResponseWriter, r *http.Request) bool {
		expired := !strings.Contains(r.Header.Get("Authorization"), fmt.Sprint("Credential=", valid.Load()))
		if expired {
			s3mock.Fail(w, http.StatusBadRequest, "ExpiredToken")
		}
		return expired
	}}
	start(t, b, nil)
	for _, provider := range []string{"profile", "web-identity", "container", "instance"} {
		t.Run(provider, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "credentials")
			isolate(t, b, issuer.URL, filepath.Dir(file))
			t.Setenv(providerVariable, provider)
			switch provider {
			case "web-identity":
				t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", file)
			case "container":
				t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", issuer.URL+"/role")
			}
			s, err := Open(s3mock.Location, os.Getenv)
			if err != nil {
				t.Fatal(err)
			}
			for _, key := range []string{"first", "second"} {
				valid.Store(key)
				err := os.WriteFile(file, []byte("[default]\naws_secret_access_key=s\naws_access_key_id="+key), 0o600)
				if err := errors.Join(err, s.Put(context.Background(), key, nil)); err != nil {
					t.Errorf("%s key: %v", key, err)
				}
			}
		})
	}
}
