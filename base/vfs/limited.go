package vfs

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
)

// TooLargeError says that a file exceeds the size limit of its kind.
type TooLargeError struct{ Limit int64 }

// Error names the limit, which is a whole number of MiB.
func (e *TooLargeError) Error() string {
	return fmt.Sprintf("file is larger than the limit of %d MiB", e.Limit>>20)
}

// ReadLimited does what os.ReadFile does, for a file of at most limit bytes. A larger regular file is refused unread; a pipe
// or a device is read up to the limit. The error is a *TooLargeError then.
func ReadLimited(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	text, err := ReadAllLimited(f, limit)
	if _, tooLarge := errors.AsType[*TooLargeError](err); tooLarge {
		err = &os.PathError{Op: "read", Path: path, Err: err}
	}
	_ = f.Close() // nothing was written
	return text, err
}

// ReadAllLimited is ReadLimited for an open file, such as standard input.
func ReadAllLimited(f *os.File, limit int64) ([]byte, error) {
	var text bytes.Buffer
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
		if info.Size() > limit {
			return nil, &TooLargeError{limit}
		}
		text.Grow(int(info.Size()) + bytes.MinRead)
	}
	n, err := text.ReadFrom(io.LimitReader(f, limit))
	if err != nil {
		return nil, err
	}
	if n == limit {
		// One more byte decides. It is not read into text, whose buffer might double for it.
		if more, _ := f.Read(make([]byte, 1)); more > 0 {
			return nil, &TooLargeError{limit}
		}
	}
	return text.Bytes(), nil
}
