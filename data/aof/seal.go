package aof

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"

	"kvorum/base/vfs"
)

// A position in the last incr file (position.go, history.go) is true only if all files before it are whole. A base file or an
// older incr file that has lost its end still loads, so a member of a group records what these files must look like:
//
//	manifest    file appendonly.aof.2.base.aof seq 2 type b seal <size>:<CRC-32C>:<number of the next incr file>
//	incr file   #PREV:<size of the incr file before it>        among the annotations with which it begins
//
// Other servers skip both. The CRC is 0 for an RDB file that has a checksum of its own. The number is 0 until an incr file follows.

// Seal describes a base file as it was written. The zero value says that nothing is known.
type Seal struct {
	known    bool
	size     int64
	sum      uint32
	nextIncr int64
}

const (
	sealFormat   = "%d:%08x:%d"
	previousMark = "#PREV:"
	openingMax   = 128 // bytes at the beginning of an incr file in which previousMark stands
)

// String returns the seal as the manifest has it.
func (s Seal) String() string { return fmt.Sprintf(sealFormat, s.size, s.sum, s.nextIncr) }

// parseSeal reads what String has returned. No file matches a seal that cannot be read.
func parseSeal(text string) Seal {
	s := Seal{known: true}
	if _, err := fmt.Sscanf(text, sealFormat, &s.size, &s.sum, &s.nextIncr); err != nil {
		s.size = -1
	}
	return s
}

// SealOf returns the seal of the finished base file at a path. It reads the whole file unless that has a checksum of its own.
func (d *Dir) SealOf(path string, hasChecksum bool) (Seal, error) {
	info, err := d.FS.Stat(path)
	if err != nil {
		return Seal{}, err
	}
	s := Seal{known: true, size: info.Size}
	if !hasChecksum {
		s.sum, err = sumOf(d.FS, path, 0, info.Size)
	}
	return s, err
}

// sealFirstIncr lets the seal of the base file name the incr file behind it, as soon as there is one.
func (m *Manifest) sealFirstIncr() {
	if m.Base != nil && m.Base.Seal.known && m.Base.Seal.nextIncr == 0 && len(m.Incr) > 0 {
		m.Base.Seal.nextIncr = m.Incr[0].Seq
	}
}

// AppendPrevious appends the annotation that tells the size of the incr file before the one that begins with it.
func AppendPrevious(dst []byte, size int64) []byte {
	return append(strconv.AppendInt(append(dst, previousMark...), size, 10), '\r', '\n')
}

// SizeBefore returns the size of the incr file that m lists before the one called name, -1 if there is no such file.
func (d *Dir) SizeBefore(m *Manifest, name string) int64 {
	for i := 1; i < len(m.Incr); i++ {
		if m.Incr[i].Name != name {
			continue
		}
		if info, err := d.FS.Stat(d.Path(m.Incr[i-1].Name)); err == nil {
			return info.Size
		}
	}
	return -1
}

// CheckEarlierFiles returns an error if a file before the last one is missing, or is not as it was written.
func (d *Dir) CheckEarlierFiles(m *Manifest) error {
	if err := d.checkBase(m); err != nil {
		return err
	}
	for i, f := range m.Incr {
		if next := m.Base.Seal.nextIncr; next != 0 && f.Seq != next+int64(i) {
			return fmt.Errorf("the manifest lacks the incr file before %s", f.Name)
		}
		if i == 0 {
			continue
		}
		want, err := d.previousSize(f.Name)
		if err != nil {
			return err
		}
		if have := d.SizeBefore(m, f.Name); want >= 0 && have != want {
			return fmt.Errorf("%s has %d bytes instead of %d", m.Incr[i-1].Name, have, want)
		}
	}
	return nil
}

// checkBase compares the base file with its seal. Without a seal, the history file may know its size.
func (d *Dir) checkBase(m *Manifest) error {
	if m.Base == nil {
		return errors.New("the manifest names no base file")
	}
	want := m.Base.Seal
	if !want.known {
		data, _ := vfs.ReadFile(d.FS, d.Path(d.HistoryName())) // a file that cannot be read says nothing
		r, ok := parseHistory(data)
		if !ok || r.ident.Base != m.Base.Name {
			return nil
		}
		want.size = r.ident.BaseSize
	}
	have, err := d.SealOf(d.Path(m.Base.Name), want.sum == 0)
	switch {
	case err != nil:
		return err
	case have.size != want.size:
		return fmt.Errorf("%s has %d bytes instead of %d", m.Base.Name, have.size, want.size)
	case have.sum != want.sum:
		return fmt.Errorf("%s has a wrong checksum", m.Base.Name)
	}
	return nil
}

// previousSize returns what an incr file says about the size of the one before it, -1 if it says nothing.
func (d *Dir) previousSize(name string) (int64, error) {
	f, err := d.FS.Open(d.Path(name))
	if err != nil {
		return 0, err
	}
	defer func() { _ = f.Close() }() // a file that was only read has nothing to lose
	head := make([]byte, openingMax)
	n, err := f.ReadAt(head, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	for head = head[:n]; bytes.HasPrefix(head, []byte{'#'}); {
		line, rest, whole := bytes.Cut(head, []byte("\r\n"))
		digits, marked := bytes.CutPrefix(line, []byte(previousMark))
		if size, ok := number(digits); whole && marked && ok {
			return size, nil
		}
		head = rest
	}
	return -1, nil
}
