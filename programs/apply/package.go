package apply

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/vfs"
)

const (
	packageBytesMax = 512 << 20
	debianMagic     = "!<arch>\n"
)

// packageFile is a file of tools/package.sh.
type packageFile struct {
	path     string
	content  []byte
	isDebian bool

	// Of its binary.
	sha256  string
	machine string // as uname -m prints it
}

func readPackages(paths []string) (list []*packageFile, err error) {
	for _, path := range paths {
		p, err := readPackage(path)
		if err != nil {
			return nil, fmt.Errorf("--package: %w", err)
		}
		if at := slices.IndexFunc(list, func(other *packageFile) bool { return other.machine == p.machine && other.isDebian == p.isDebian }); at >= 0 {
			return nil, fmt.Errorf("--package: %s and %s are for the same hosts", list[at].path, path)
		}
		list = append(list, p)
	}
	return list, nil
}

func readPackage(path string) (*packageFile, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	content, err := vfs.ReadAllLimited(f, packageBytesMax)
	if err != nil {
		return nil, err
	}
	p := &packageFile{path: path, content: content, isDebian: bytes.HasPrefix(content, []byte(debianMagic))}
	if p.isDebian {
		content = debianData(content)
	}
	if err := p.identify(content); err != nil {
		return nil, fmt.Errorf("%s is not a complete Debian package or tarball of kvorum: %w", path, err)
	}
	return p, nil
}

// debianData returns the files of a Debian package, which is an ar archive; nil if they are missing.
func debianData(content []byte) []byte {
	const headerBytes, sizeFrom, sizeTo = 60, 48, 58
	for rest := content[len(debianMagic):]; len(rest) >= headerBytes; {
		header, body := string(rest[:headerBytes]), rest[headerBytes:]
		size, err := strconv.Atoi(strings.TrimSpace(header[sizeFrom:sizeTo]))
		if err != nil || size < 0 || size > len(body) {
			break
		}
		if strings.HasPrefix(header, "data.tar.gz") {
			return body[:size]
		}
		rest = body[min(size+size%2, len(body)):]
	}
	return nil
}

// identify finds the binary in a compressed tar archive.
func (p *packageFile) identify(compressed []byte) error {
	plain, err := gzip.NewReader(bytes.NewReader(compressed))
	if err != nil {
		return err
	}
	archive := tar.NewReader(io.LimitReader(plain, packageBytesMax))
	for {
		entry, err := archive.Next()
		if err == io.EOF {
			return errors.New("it has no bin/kvorum")
		}
		if err != nil {
			return err
		}
		if strings.HasSuffix(entry.Name, "/bin/kvorum") {
			break
		}
	}
	binary, err := io.ReadAll(archive)
	if err != nil {
		return err
	}
	program, err := elf.NewFile(bytes.NewReader(binary))
	if err != nil {
		return err
	}
	p.sha256 = fmt.Sprintf("%x", sha256.Sum256(binary))
	p.machine = strings.ToLower(strings.TrimPrefix(program.Machine.String(), "EM_"))
	_, err = io.Copy(io.Discard, plain) // the checksum is at the end
	return err
}
