package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// bucket is a Store in S3.
type bucket struct {
	retrier
	core   *minio.Core
	keys   *credentials.Credentials
	name   string
	prefix string // "" or with a slash at its end
}

// uploadPerSec is the speed in bytes below which an upload is given up.
const uploadPerSec = 100 << 10

func regionOf(getenv func(string) string) string {
	return cmp.Or(getenv("AWS_REGION"), getenv("AWS_DEFAULT_REGION"))
}

// openS3 connects to BUCKET/PREFIX with the variables of AWS's tools.
func openS3(location string, getenv func(string) string) (*bucket, error) {
	name, prefix, _ := strings.Cut(location, "/")
	if name == "" || strings.ContainsAny(name, "@:") || strings.Contains(prefix, "?") {
		return nil, errors.New("the form is s3://BUCKET/PREFIX; the keys and the endpoint belong in AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_ENDPOINT_URL")
	}
	endpoint, err := url.Parse(cmp.Or(getenv("AWS_ENDPOINT_URL_S3"), getenv("AWS_ENDPOINT_URL"), "https://s3.amazonaws.com"))
	if err != nil || endpoint.Scheme != "http" && endpoint.Scheme != "https" || endpoint.User != nil || strings.Trim(endpoint.Path, "/") != "" {
		return nil, errors.New("AWS_ENDPOINT_URL must be http://HOST[:PORT] or https://HOST[:PORT]")
	}
	if err := s3utils.CheckValidBucketName(name); err != nil {
		return nil, fmt.Errorf("S3: %w", err)
	}
	provider, err := chooseProvider(getenv)
	if err != nil {
		return nil, err
	}
	secure, keys := endpoint.Scheme == "https", credentials.New(provider)
	transport, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, fmt.Errorf("S3: %w", err)
	}
	transport.MaxIdleConnsPerHost = RequestsAtOnce
	core, err := minio.NewCore(endpoint.Host, &minio.Options{Creds: keys, Secure: secure, Region: regionOf(getenv), Transport: gatewayFilter{watchdog{transport}}, MaxRetries: 1})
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
	return &bucket{core: core, keys: keys, name: name, prefix: prefix}, nil
}

// request sends a request, with retries. If the service says that the credentials have expired, their provider is asked again.
func (b *bucket) request(ctx context.Context, send func() error) error {
	return b.retry(ctx, func() error {
		err := send()
		switch minio.ToErrorResponse(err).Code {
		case "ExpiredToken", "TokenRefreshRequired", "InvalidAccessKeyId":
			b.keys.Expire()
			return send()
		case minio.AuthorizationHeaderMalformed, minio.InvalidRegion, minio.AccessDenied:
			// minio-go has noted the region that the refusal names. It would repeat the request, but its retries are off.
			if minio.ToErrorResponse(err).Region != "" {
				return send()
			}
		}
		return err
	})
}

// Put implements Store. An object is one request, so a broken upload leaves no parts behind.
func (b *bucket) Put(ctx context.Context, name string, data []byte) error {
	err := b.request(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, silenceMax+time.Duration(len(data)/uploadPerSec)*time.Second)
		defer cancel()
		_, err := b.core.Client.PutObject(ctx, b.name, b.prefix+name, bytes.NewReader(data), int64(len(data)),
			minio.PutObjectOptions{DisableMultipart: true, SendContentMd5: true, ContentType: "application/octet-stream"})
		return err
	})
	if err == nil || transient(err) {
		return err
	}
	// The bucket may forbid overwriting, and have the object from an attempt whose reply was lost.
	if stored, errGet := b.Get(ctx, name); errGet == nil && bytes.Equal(stored, data) {
		return nil
	}
	return err
}

// Get implements Store. A download that breaks off resumes at the byte that it has reached.
func (b *bucket) Get(ctx context.Context, name string) ([]byte, error) {
	var data bytes.Buffer
	var first minio.ObjectInfo // of the reply with which data begins
	err := b.request(ctx, func() error {
		var options minio.GetObjectOptions
		if data.Len() > 0 && int64(data.Len()) < first.Size {
			options.Set("Range", fmt.Sprintf("bytes=%d-", data.Len()))
		}
		body, info, header, err := b.core.GetObject(ctx, b.name, b.prefix+name, options)
		if err != nil {
			return b.confirmMissing(name, err)
		}
		defer body.Close()
		switch {
		case header.Get("Content-Range") == "": // the whole object
			first = info
			data.Reset()
		case info.ETag != first.ETag:
			data.Reset()
			return errors.New("the object was replaced during its download")
		}
		_, err = data.ReadFrom(body)
		return err
	})
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		return nil, ErrMissing
	}
	if err != nil {
		return nil, err
	}
	return data.Bytes(), nil
}

// Delete implements Store.
func (b *bucket) Delete(ctx context.Context, name string) error {
	err := b.request(ctx, func() error {
		return b.confirmMissing(name, b.core.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{}))
	})
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		return nil
	}
	return err
}
