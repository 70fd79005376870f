package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// bucket is a Store in S3.
type bucket struct {
	core   *minio.Core
	name   string
	prefix string // "" or with a slash at its end
}

const (
	silenceMax   = 20 * time.Second // how long the service may take to begin an answer, or to go on with it
	uploadPerSec = 100 << 10        // bytes; a slower upload is given up
)

// openS3 connects to BUCKET/PREFIX with the variables of AWS's tools. Only static keys are used: the search for an instance's
// credentials would send requests to a metadata address that nobody has named.
func openS3(location string, getenv func(string) string) (*bucket, error) {
	name, prefix, _ := strings.Cut(location, "/")
	if name == "" || strings.ContainsAny(name, "@:") || strings.Contains(prefix, "?") {
		return nil, errors.New("the form is s3://BUCKET/PREFIX; the keys and the endpoint belong in AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_ENDPOINT_URL")
	}
	endpoint, err := url.Parse(cmp.Or(getenv("AWS_ENDPOINT_URL_S3"), getenv("AWS_ENDPOINT_URL"), "https://s3.amazonaws.com"))
	if err != nil || endpoint.Scheme != "http" && endpoint.Scheme != "https" || endpoint.User != nil || strings.Trim(endpoint.Path, "/") != "" {
		return nil, errors.New("AWS_ENDPOINT_URL must be http://HOST[:PORT] or https://HOST[:PORT]")
	}
	id, secret := getenv("AWS_ACCESS_KEY_ID"), getenv("AWS_SECRET_ACCESS_KEY")
	if id == "" || secret == "" {
		return nil, errors.New("S3 needs the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	core, err := minio.NewCore(endpoint.Host, &minio.Options{
		Creds:  credentials.NewStaticV4(id, secret, getenv("AWS_SESSION_TOKEN")),
		Secure: endpoint.Scheme == "https", Region: cmp.Or(getenv("AWS_REGION"), getenv("AWS_DEFAULT_REGION")), MaxRetries: 1,
	})
	if err != nil {
		return nil, fmt.Errorf("S3: %w", err)
	}
	prefix = strings.TrimSuffix(prefix, "/")
	if prefix != "" {
		if !fs.ValidPath(prefix) || prefix == "." { // services store such objects under other names
			return nil, errors.New("the prefix of the repository has an empty part, or . or ..")
		}
		prefix += "/"
	}
	return &bucket{core, name, prefix}, nil
}

// Put implements Store. An object is one request, so a broken upload leaves no parts behind.
func (b *bucket) Put(ctx context.Context, name string, data []byte) error {
	ctx, cancel := context.WithTimeout(ctx, silenceMax+time.Duration(len(data)/uploadPerSec)*time.Second)
	defer cancel()
	_, err := b.core.Client.PutObject(ctx, b.name, b.prefix+name, bytes.NewReader(data), int64(len(data)),
		minio.PutObjectOptions{DisableMultipart: true, SendContentMd5: true, ContentType: "application/octet-stream"})
	return err
}

// watchdog returns a context that ends when alive has not been called for silenceMax.
func watchdog(parent context.Context) (ctx context.Context, alive, end func()) {
	ctx, cancel := context.WithCancelCause(parent)
	t := time.AfterFunc(silenceMax, func() { cancel(fmt.Errorf("S3 has not answered for %v", silenceMax)) })
	return ctx, func() { t.Reset(silenceMax) }, func() { t.Stop(); cancel(nil) }
}

// Get implements Store.
func (b *bucket) Get(ctx context.Context, name string) ([]byte, error) {
	ctx, alive, end := watchdog(ctx)
	defer end()
	body, _, _, err := b.core.GetObject(ctx, b.name, b.prefix+name, minio.GetObjectOptions{})
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		return nil, ErrMissing
	}
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	defer body.Close()
	var data bytes.Buffer
	if _, err := data.ReadFrom(watched{body, alive}); err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	return data.Bytes(), nil
}

// watched is a reader that reports its progress.
type watched struct {
	io.Reader
	alive func()
}

func (w watched) Read(p []byte) (int, error) {
	w.alive()
	return w.Reader.Read(p)
}

// List implements Store.
func (b *bucket) List(ctx context.Context, dir string, see func(name string)) error {
	ctx, alive, end := watchdog(ctx)
	defer end()
	for o := range b.core.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: b.prefix + dir, Recursive: true}) {
		if o.Err != nil {
			return cmp.Or(context.Cause(ctx), o.Err)
		}
		if !strings.HasSuffix(o.Key, "/") { // some services list directories
			see(strings.TrimPrefix(o.Key, b.prefix))
		}
		alive()
	}
	return context.Cause(ctx) // a listing that is canceled ends as if it were complete
}

// Delete implements Store.
func (b *bucket) Delete(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, silenceMax)
	defer cancel()
	return b.core.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{})
}
