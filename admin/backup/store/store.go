// Package store keeps the objects of a backup in a directory or in an S3 bucket.
//
// An object has a name with slashes, and is written and read as a whole. Any goroutine may call a Store.
//
//  1. After a Put that has returned nil, the object survives a crash.
//  2. A reader finds a whole object or none, however a Put has ended.
//  3. A request to S3 that fails in a way that may pass is retried for five minutes.
//
// The package must not know what the objects contain.
package store

import (
	"context"
	"errors"
	"strings"
)

// Store is a place for objects.
type Store interface {
	// Put writes an object. A store may refuse to replace one that has another content.
	Put(ctx context.Context, name string, data []byte) error
	// Get reads an object. The error is ErrMissing if there is none.
	Get(ctx context.Context, name string) ([]byte, error)
	// List calls see for each object in a directory and below it, in any order. dir ends with a slash.
	List(ctx context.Context, dir string, see func(name string)) error
	// Delete removes an object, if it exists.
	Delete(ctx context.Context, name string) error
}

// RequestsAtOnce is the number of concurrent requests for which a store keeps connections.
const RequestsAtOnce = 32

// ErrMissing says that an object does not exist.
var ErrMissing = errors.New("no such object")

// ErrOutage matches the error of a request that has been given up, although a later one may succeed with the same settings.
var ErrOutage = errors.New("outage")

// outage is an error that matches ErrOutage.
type outage struct{ error }

func (o outage) Unwrap() []error { return []error{o.error, ErrOutage} }

// Open returns the store at a location: s3://BUCKET/PREFIX, or the path of a directory. It does not access the store. getenv gives
// the settings of S3.
func Open(location string, getenv func(string) string) (Store, error) {
	if rest, ok := strings.CutPrefix(location, "s3://"); ok {
		return openS3(rest, getenv)
	}
	if location == "" || strings.Contains(location, "://") { // the location is not repeated, because it may contain a secret
		return nil, errors.New("a repository is a directory or s3://BUCKET/PREFIX")
	}
	if lower := strings.ToLower(location); strings.HasPrefix(lower, "s3:") || strings.HasPrefix(lower, "s3//") {
		return nil, errors.New("a bucket is written s3://BUCKET/PREFIX; for a directory of this name, put ./ in front of it")
	}
	return Directory(location), nil
}
