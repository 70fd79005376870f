package store

// A gateway in front of S3 answers 404 while it has no route to the service, as in a reload. The SDK would report that as a missing
// object or bucket, and the repository would seem to be gone. Only S3's own error document, or a listing, proves that.

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"net/http"
	"slices"

	"github.com/minio/minio-go/v7"
)

const errorDocumentBytesMax = 64 << 10

var errPlainNotFound = errors.New("404 without an error code of S3: a gateway has no route to the service, or the endpoint is wrong")

// gatewayFilter is a transport that turns a 404 which is not from S3 into errPlainNotFound. That is retried like an error of the network.
type gatewayFilter struct{ http.RoundTripper }

func (g gatewayFilter) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := g.RoundTripper.RoundTrip(request)
	if err != nil || response.StatusCode != http.StatusNotFound {
		return response, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, errorDocumentBytesMax))
	if err != nil {
		return nil, err
	}
	var document minio.ErrorResponse
	if xml.Unmarshal(body, &document) != nil || document.Code == "" {
		return nil, errPlainNotFound
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	return response, nil
}

// confirmMissing returns the error of a request for an object, but NoSuchKey for a plain 404 if a listing lacks the object, too. Some
// gateways replace all error documents with their own page.
func (b *bucket) confirmMissing(name string, err error) error {
	if !errors.Is(err, errPlainNotFound) {
		return err
	}
	listing, errList := b.core.ListObjectsV2(b.name, b.prefix+name, "", "", "/", 0)
	if errList != nil || slices.ContainsFunc(listing.Contents, func(o minio.ObjectInfo) bool { return o.Key == b.prefix+name }) {
		return err
	}
	return minio.ErrorResponse{StatusCode: http.StatusNotFound, Code: minio.NoSuchKey}
}
