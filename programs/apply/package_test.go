package apply

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"
)

func TestOnlyCompletePackagesAreRead(t *testing.T) {
	header := elf.Header64{Ident: [16]byte{0x7f, 'E', 'L', 'F', 2, 1, 1}, Machine: uint16(elf.EM_AARCH64), Version: 1}
	program, err := binary.Append(nil, binary.LittleEndian, header)
	var tarball bytes.Buffer
	compressed := gzip.NewWriter(&tarball)
	archive := tar.NewWriter(compressed)
	must(t, errors.Join(err, archive.AddFS(fstest.MapFS{"usr/bin/kvorum": {Data: program}}), archive.Close(), compressed.Close()))
	const member = "%-48s%-10d`\n%s"
	debian := fmt.Appendf(nil, debianMagic+member+"\n"+member, "control.tar.gz", 3, "odd", "data.tar.gz", tarball.Len(), &tarball)

	path := filepath.Join(t.TempDir(), "package")
	for isDebian, content := range map[bool][]byte{true: debian, false: tarball.Bytes()} {
		must(t, os.WriteFile(path, content, 0o600))
		p, err := readPackage(path)
		must(t, err)
		if p.isDebian != isDebian || p.machine != "aarch64" || p.sha256 != fmt.Sprintf("%x", sha256.Sum256(program)) {
			t.Errorf("have %v, %s, %s", p.isDebian, p.machine, p.sha256)
		}
		_, err = readPackages([]string{path, path})
		wantError(t, err, "the same hosts")

		for size := len(content) - 1; size >= 0; size-- {
			must(t, os.Truncate(path, int64(size)))
			_, err := readPackage(path)
			wantError(t, err, "not a complete")
		}
	}
}
