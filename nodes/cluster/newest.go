package cluster

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"slices"

	"kvorum/base/vfs"
)

// newest is the file nodes.conf.newest, which has the last text while nodes.conf has an older one. A change is written to
// it in microseconds, whereas another file that takes the name of nodes.conf has to be on disk before, for some ms.
//
//	0       head: which text counts
//	4096    texts; the next one never touches the one that counts
//
// N1: the head is written after its text, and changes at once or not at all, also if the process is killed meanwhile: it
// is a part of a page. N2: a text counts only beside the nodes.conf that was there when it was written, or the one that
// was about to replace it. So whoever deletes nodes.conf or writes another one need not know of this file. N3: a power
// failure may leave anything in the file, of which the checksum tells.
//
// COMPAT: cluster-newest: redis-server does not read the file.
type newest struct {
	path     string
	file     *os.File // nil: there is no such file
	at, size int64    // place of the text that counts
}

// newestSuffix makes the name of the file from that of nodes.conf.
const newestSuffix = ".newest"

// headFormat has checksums of nodes.conf and of what replaces it, the checksum of the text, its offset and its length.
const headFormat = "%08x %08x %08x %d %d\n"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(text []byte) uint32 { return crc32.Checksum(text, castagnoli) }

// open returns the text that is newer than that of nodes.conf, or nil.
func (n *newest) open(conf []byte) ([]byte, error) {
	b, err := os.ReadFile(n.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	text := n.find(b, conf)
	if text == nil {
		_ = os.Remove(n.path) // the next write empties a file that stays
		return nil, nil
	}
	n.file, err = os.OpenFile(n.path, os.O_WRONLY, 0)
	return text, err
}

// find returns the text that counts in b, the content of the file, or nil.
func (n *newest) find(b, conf []byte) []byte {
	var sum uint32
	follows := make([]uint32, 2)
	_, err := fmt.Sscanf(string(b[:min(len(b), pageBytes)]), headFormat, &follows[0], &follows[1], &sum, &n.at, &n.size)
	end := int64(len(b))
	if err != nil || len(conf) == 0 || !slices.Contains(follows, checksum(conf)) || n.at < pageBytes || n.at > end || n.size <= 0 || n.size > end-n.at {
		return nil
	}
	if text := b[n.at:][:n.size]; checksum(text) == sum {
		return text
	}
	return nil
}

// write has a text count instead of the last one. conf is the checksum of nodes.conf, and next that of the file that is
// about to replace it.
func (n *newest) write(text []byte, conf, next uint32) (err error) {
	if n.file == nil {
		if n.file, err = os.OpenFile(n.path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644); err != nil {
			return err
		}
		n.at, n.size = pageBytes, 0
	}
	at, size := int64(pageBytes), int64(len(text))
	if n.at < at+size {
		at = n.at + n.size
	}
	if _, err = n.file.WriteAt(text, at); err != nil {
		return err
	}
	if _, err = n.file.WriteAt(fmt.Appendf(nil, headFormat, conf, next, checksum(text), at, size), 0); err != nil {
		return err
	}
	n.at, n.size = at, size
	return nil
}

// remove deletes the file: nodes.conf has the last text.
func (n *newest) remove() error {
	if n.file == nil {
		return nil
	}
	return errors.Join(vfs.Gone(os.Remove(n.path)), n.close())
}

// close ends the use of the file.
func (n *newest) close() error {
	if n.file == nil {
		return nil
	}
	file := n.file
	n.file = nil
	return file.Close()
}
