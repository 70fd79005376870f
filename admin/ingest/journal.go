package ingest

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"kvorum/admin/wire"
	"kvorum/base/checksum"
	"kvorum/base/vfs"
)

// The file of a journal:
//
//	kvorum import 1 \n
//	what is imported \n
//	IDs of the cluster's masters, with blanks between them \n
//	number of the keys that the cluster had before \n
//	a hash of each of these keys, 8 bytes
//	a hash of each key that the import sends to the cluster, 8 bytes, before the key is sent
//
//	doneMark, 8 bytes, when everything is in the cluster and the server is about to be emptied
//	what to do if the program ends before that is done
//
// Only the death of the program may come between two writes: the file is fsynced only up to the keys that the cluster had before, so it
// may lack its end after a crash of the machine.

const (
	journalHead = "kvorum import 1"
	headLines   = 4
	hashBytes   = 8
	doneMark    = ^uint64(0)
)

// Journal remembers what an import brings into a cluster.
type Journal struct {
	path    string
	of      poolJournal // what the second line of a journal that was read says about a pool
	mu      sync.Mutex  // held while hashes are written
	file    *os.File
	out     *bufio.Writer
	own     []uint64 // keys that the cluster had before, in order
	brought []uint64 // keys that the interrupted import has sent, in order
	sends   bool     // the import has recorded a key that it sends to the cluster
	stays   bool     // the journal is needed after the import, too
	fresh   []uint64 // keys that this import has sent, if stays is set
	end     int64    // length of the file before doneMark, 0 without one
}

// hash never collides for keys of one length that differ in at most 8 bytes in a row. Its first value makes zero bytes
// at the beginning of a key count.
func hash(key []byte) uint64 { return min(checksum.CRC64(1, key), doneMark-1) }

// hash returns the hash by which the journal knows a key. The odd factor spreads the number of the database over all bits,
// so that similar keys of two databases do not collide.
func (n name) hash() uint64 {
	return min(hash([]byte(n.key))^uint64(n.db)*0x9e3779b97f4a7c15, doneMark-1)
}

// Exists reports whether an import with this journal was interrupted.
func Exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// wentElsewhere reports whether the masters of an interrupted import are all unknown: since then a new cluster was made at
// the same addresses.
func wentElsewhere(path string, masters []*Server) bool {
	f, err := os.Open(path)
	if err != nil {
		return false // whoever opens the journal reports the error
	}
	defer f.Close()
	in := bufio.NewReader(f)
	var lines [3]string
	for i := range lines {
		if lines[i], err = in.ReadString('\n'); err != nil {
			return false // a damaged journal
		}
	}
	return !knownIn(lines[2], masters)
}

// knownIn reports whether IDs, with blanks between them, have one of the masters among them.
func knownIn(ids string, masters []*Server) bool {
	list := strings.Fields(ids)
	return slices.ContainsFunc(masters, func(m *Server) bool { return slices.Contains(list, m.ID) })
}

// newJournal begins a journal. own are the hashes of the keys that the cluster has, brought those of keys that count as sent.
// The file stays open, which vfs.Replace does not allow.
func newJournal(path, what string, masters []*Server, own []uint64, brought ...uint64) (*Journal, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	slices.Sort(own)
	j := &Journal{path: path, file: f, out: bufio.NewWriterSize(f, batchBytes), own: own}
	ids := make([]string, len(masters))
	for i, m := range masters {
		ids[i] = m.ID
	}
	fmt.Fprintf(j.out, "%s\n%s\n%s\n%d\n", journalHead, strings.ReplaceAll(what, "\n", " "), strings.Join(ids, " "), len(own))
	for _, h := range slices.Concat(own, brought) {
		j.write(h)
	}
	err = j.flush()
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = vfs.Install(f.Name(), path)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close(), vfs.Gone(os.Remove(f.Name())))
	}
	return j, nil
}

// write adds a number. The writer keeps its first error for flush.
func (j *Journal) write(n uint64) {
	var b [hashBytes]byte
	binary.LittleEndian.PutUint64(b[:], n)
	_, _ = j.out.Write(b[:])
}

// openJournal continues the journal of an interrupted import.
func openJournal(path string, masters []*Server) (*Journal, error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, wire.Failf("No import with this source and this cluster was interrupted. Leave out --resume.")
	}
	if err != nil {
		return nil, err
	}
	j := &Journal{path: path, file: f}
	if err := j.read(masters); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	j.out = bufio.NewWriterSize(f, batchBytes)
	return j, nil
}

// readJournal returns what the journal of an earlier import knows. One that is missing, damaged or about another cluster knows nothing.
func readJournal(path string, masters []*Server) *Journal {
	j, err := openJournal(path, masters)
	if err != nil {
		return &Journal{}
	}
	_ = j.file.Close() // nothing was written
	return j
}

func (j *Journal) read(masters []*Server) error {
	in := bufio.NewReader(j.file)
	var lines [headLines]string
	for i := range lines {
		line, err := in.ReadString('\n')
		if err != nil {
			return j.damaged()
		}
		lines[i] = strings.TrimSuffix(line, "\n")
	}
	count, err := strconv.Atoi(lines[3])
	if lines[0] != journalHead || err != nil || count < 0 {
		return j.damaged()
	}
	if !knownIn(lines[2], masters) {
		return wire.Failf("The interrupted import went to another cluster. Leave out --resume to start over.")
	}
	data, err := io.ReadAll(in)
	if err != nil {
		return err
	}
	rest := len(data) % hashBytes // bytes of a hash whose other bytes were never written
	if len(data)/hashBytes < count {
		return j.damaged()
	}
	all := make([]uint64, 0, len(data)/hashBytes)
	for ; len(data) >= hashBytes; data = data[hashBytes:] {
		n := binary.LittleEndian.Uint64(data)
		if n == doneMark {
			return errors.Join(wire.Failf("The interrupted import had brought all keys. %s", data[hashBytes:]), os.Remove(j.path))
		}
		all = append(all, n)
	}
	j.of, j.own, j.brought = parsePoolJournal(lines[1]), all[:count:count], all[count:]
	slices.Sort(j.brought)
	_, err = j.file.Seek(-int64(rest), io.SeekEnd)
	return err
}

func (j *Journal) damaged() error {
	return wire.Failf("The journal of the interrupted import is damaged. Remove %s, and import with --replace.", j.path)
}

// had reports whether the cluster had a key before the import.
func (j *Journal) had(n name) bool {
	if len(j.own) == 0 {
		return false
	}
	_, found := slices.BinarySearch(j.own, n.hash())
	return found
}

// hasBrought reports whether the interrupted import has brought a key.
func (j *Journal) hasBrought(n name) bool {
	_, found := slices.BinarySearch(j.brought, n.hash())
	return found && !j.had(n)
}

// brings records that a key is about to be sent to the cluster. The key must not be sent before flush.
func (j *Journal) brings(n name) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.end > 0 {
		return
	}
	j.sends = true
	h := n.hash()
	j.write(h)
	if j.stays {
		j.fresh = append(j.fresh, h)
	}
}

// disown takes keys out of those that a closed journal has as sent. Their hashes become zeros.
func disown(path string, hashes []uint64) (err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	slices.Sort(hashes)
	in, at, line := bufio.NewReader(f), int64(0), ""
	for range headLines {
		if line, err = in.ReadString('\n'); err != nil {
			return err
		}
		at += int64(len(line))
	}
	own, err := strconv.Atoi(strings.TrimSpace(line))
	var b, zeros [hashBytes]byte
	for ; err == nil; own, at = own-1, at+hashBytes {
		_, err = io.ReadFull(in, b[:])
		h := binary.LittleEndian.Uint64(b[:])
		if err == io.EOF || err == io.ErrUnexpectedEOF || h == doneMark {
			return nil
		}
		if _, found := slices.BinarySearch(hashes, h); err == nil && found && own <= 0 {
			_, err = f.WriteAt(zeros[:], at)
		}
	}
	return err
}

// remember has the journal remember the keys that are sent from now on, for recall and for a later import.
func (j *Journal) remember() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.stays = true
}

// recall makes the remembered keys count as brought. Nobody else may use the journal meanwhile.
func (j *Journal) recall() {
	j.brought = append(j.brought, j.fresh...)
	slices.Sort(j.brought)
	j.brought, j.fresh = slices.Compact(j.brought), nil
}

// flush writes what was recorded.
func (j *Journal) flush() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if err := j.out.Flush(); err != nil {
		return wire.Failf("The journal of this import cannot be written: %w", err)
	}
	return nil
}

// done records that the cluster has everything, and what to do if the program ends before the server is empty. Further
// calls do nothing.
func (j *Journal) done(advice string) error {
	if j.end > 0 {
		return nil
	}
	if err := j.flush(); err != nil {
		return err
	}
	end, err := j.file.Seek(0, io.SeekCurrent)
	if err != nil {
		return err
	}
	j.mu.Lock()
	j.end = end
	j.write(doneMark)
	_, _ = j.out.WriteString(advice) // the writer keeps its first error for flush
	j.mu.Unlock()
	return j.flush()
}

// undone takes the last call of done back: the server has kept its keys.
func (j *Journal) undone() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	_, err := j.file.Seek(j.end, io.SeekStart)
	err = errors.Join(err, j.file.Truncate(j.end))
	j.end = 0
	return err
}

// remove closes the journal of a complete import, and removes it.
func (j *Journal) remove() error { return errors.Join(j.file.Close(), os.Remove(j.path)) }

// close leaves the journal for a later import.
func (j *Journal) close() error { return errors.Join(j.flush(), j.file.Close()) }
