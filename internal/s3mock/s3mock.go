// Package s3mock is an S3 service with one bucket, in memory and on loopback, for tests and benchmarks. It checks no signatures.
package s3mock

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Location is the bucket, as kvorum backup takes it.
const Location = "s3://backups"

// Bucket is the service. Its fields are set before Start.
type Bucket struct {
	PageSize int  // of listings; 0 for 1000
	Unsorted bool // listings are shuffled
	Locked   bool // objects cannot be replaced or deleted
	// Intercept may delay a request, or answer it and return true. verb is the method, or LIST.
	Intercept func(verb string, w http.ResponseWriter, r *http.Request) bool

	*httptest.Server
	mu      sync.Mutex
	objects map[string][]byte
	names   []string // sorted
}

// Start serves some objects, which may be nil, until Close.
func (b *Bucket) Start(objects map[string][]byte) {
	b.objects = make(map[string][]byte, len(objects))
	for name, data := range objects {
		b.objects[name], b.names = data, append(b.names, name)
	}
	slices.Sort(b.names)
	b.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		verb := r.Method
		if r.URL.Query().Has("list-type") {
			verb = "LIST"
		}
		if b.Intercept == nil || !b.Intercept(verb, w, r) {
			b.Answer(verb, w, r)
		}
	}))
}

// Env returns the variables that lead a client here, with static keys. They override all that could lead elsewhere.
func (b *Bucket) Env() []string {
	return []string{"AWS_ENDPOINT_URL_S3=" + b.URL, "AWS_ENDPOINT_URL=" + b.URL, "AWS_REGION=us-east-1",
		"AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=secret", "AWS_SESSION_TOKEN=", "KVORUM_S3_CREDENTIALS="}
}

// Getenv is os.Getenv for Env.
func (b *Bucket) Getenv(name string) string {
	for _, variable := range b.Env() {
		if value, ok := strings.CutPrefix(variable, name+"="); ok {
			return value
		}
	}
	return ""
}

// Fail answers with an error of S3.
func Fail(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%[1]s</Message></Error>", code)
}

// Answer executes a request.
func (b *Bucket) Answer(verb string, w http.ResponseWriter, r *http.Request) {
	var body io.Reader = r.Body
	if strings.HasPrefix(r.Header.Get("X-Amz-Content-Sha256"), "STREAMING") {
		body = httputil.NewChunkedReader(body)
	}
	data, err := io.ReadAll(body)
	name := strings.TrimPrefix(r.URL.Path, "/backups/")
	b.mu.Lock()
	defer b.mu.Unlock()
	switch at, exists := slices.BinarySearch(b.names, name); {
	case err != nil:
		Fail(w, http.StatusBadRequest, "IncompleteBody")
	case verb == "LIST":
		_, _ = w.Write(b.page(r.URL.Query())) // the client may be gone
	case verb == http.MethodGet && exists:
		w.Header().Set("ETag", fmt.Sprintf(`"%x"`, crc32.ChecksumIEEE(b.objects[name])))
		http.ServeContent(w, r, "", time.Now(), bytes.NewReader(b.objects[name]))
	case exists && b.Locked:
		Fail(w, http.StatusForbidden, "AccessDenied")
	case verb == http.MethodPut:
		b.objects[name] = data
		if !exists {
			b.names = slices.Insert(b.names, at, name)
		}
	case verb == http.MethodDelete && exists:
		delete(b.objects, name)
		b.names = slices.Delete(b.names, at, at+1)
		w.WriteHeader(http.StatusNoContent)
	default:
		Fail(w, http.StatusNotFound, "NoSuchKey")
	}
}

// page returns a page of a listing, with the fields that AWS sends.
func (b *Bucket) page(query url.Values) []byte {
	prefix, token, size := query.Get("prefix"), query.Get("continuation-token"), cmp.Or(b.PageSize, 1000)
	var rows []string
	var next string
	if b.Unsorted {
		rows = b.rows(prefix, prefix, query.Get("delimiter"), len(b.names))
		slices.SortFunc(rows, func(x, y string) int {
			return cmp.Compare(crc32.ChecksumIEEE([]byte(x)), crc32.ChecksumIEEE([]byte(y)))
		})
		first, _ := strconv.Atoi(token) // 0 without one
		rows, next = rows[first:], strconv.Itoa(first+size)
	} else {
		rows = b.rows(prefix, max(prefix, token), query.Get("delimiter"), size+1)
	}
	out := []byte("<ListBucketResult>")
	if len(rows) > size {
		out = fmt.Appendf(out, "<IsTruncated>true</IsTruncated><NextContinuationToken>%s</NextContinuationToken>", cmp.Or(next, rows[size]))
	}
	for _, name := range rows[:min(len(rows), size)] {
		if strings.HasSuffix(name, "/") {
			out = fmt.Appendf(out, "<CommonPrefixes><Prefix>%s</Prefix></CommonPrefixes>", name)
			continue
		}
		out = fmt.Appendf(out, "<Contents><Key>%s</Key><LastModified>2027-01-01T00:00:00.000Z</LastModified><ETag>&quot;%032d&quot;</ETag>"+
			"<Size>%d</Size><StorageClass>STANDARD</StorageClass></Contents>", name, 0, len(b.objects[name]))
	}
	return append(out, "</ListBucketResult>"...)
}

// rows returns the objects and directories with a prefix, from a name on.
func (b *Bucket) rows(prefix, from, delimiter string, limit int) (rows []string) {
	for at := sort.SearchStrings(b.names, from); at < len(b.names) && len(rows) < limit && strings.HasPrefix(b.names[at], prefix); at++ {
		name := b.names[at]
		if dir, _, nested := strings.Cut(name[len(prefix):], "/"); nested && delimiter != "" {
			name = prefix + dir + "/"
			at = sort.SearchStrings(b.names, name+"\xff") - 1
		}
		rows = append(rows, name)
	}
	return rows
}
