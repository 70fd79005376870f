package configfile

import (
	"fmt"
	"os"
	"path"
	"sort"
	"strings"

	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/config"
)

// includeFilesMax is how many files a configuration may include. A few files that each include the next one twice
// would otherwise be read without end.
const includeFilesMax = 10_000

// Includes counts what the include directives of one configuration have read.
type Includes struct{ files, bytes int }

// readFile returns the text of one included file.
func (in *Includes) readFile(name string) ([]byte, error) {
	text, err := vfs.ReadLimited(name, config.FileBytesMax)
	in.files++
	in.bytes += len(text)
	switch {
	case err != nil:
	case in.files > includeFilesMax:
		err = fmt.Errorf("more than %d files are included", includeFilesMax)
	case in.bytes > config.FileBytesMax:
		err = fmt.Errorf("the included files together are larger than the limit of %d MiB", config.FileBytesMax>>20)
	}
	if err != nil {
		return nil, CannotOpen(name, err)
	}
	return config.Decode(text), nil
}

// CannotOpen returns Redis's error for a configuration file that cannot be read.
func CannotOpen(file string, err error) error {
	return fmt.Errorf("Fatal error, can't open config file '%s': %s", file, logx.Reason(err))
}

// Read reads the files that an include directive names, relative to the present working
// directory. A pattern stands for all files that match it, in the order of their paths; it may
// match none.
//
// COMPAT: include-lines: Redis joins the last line of a file without a line end with the first
// line of the next file.
//
// COMPAT: config-directory: Redis reads a directory as an empty file; here only a directory that
// matches a pattern is ignored.
func (in *Includes) Read(pattern string) ([]byte, error) {
	if !strings.ContainsAny(pattern, "*?[") {
		return in.readFile(pattern)
	}
	var text []byte
	for _, name := range globPaths("", pattern) {
		if info, err := os.Stat(name); err == nil && info.IsDir() {
			continue
		}
		b, err := in.readFile(name)
		if err != nil {
			return nil, err
		}
		if len(text) > 0 && text[len(text)-1] != '\n' {
			text = append(text, '\n')
		}
		text = append(text, b...)
	}
	return text, nil
}

// globPaths returns the paths that match a pattern of glob(3), sorted. It differs from
// filepath.Glob in what people use in configuration files: [!a] negates, a wildcard does not
// match a dot at the start of a name, and a bracket that is not closed stands for itself.
// A relative pattern begins at start, which is "" for the working directory.
func globPaths(start, pattern string) []string {
	found := []string{start}
	if strings.HasPrefix(pattern, "/") {
		found[0] = "/"
	}
	for part := range strings.SplitSeq(strings.TrimPrefix(pattern, "/"), "/") {
		var next []string
		for _, dir := range found {
			next = append(next, globIn(dir, part)...)
		}
		found = next
	}
	sort.Strings(found)
	return found
}

// globIn returns the entries of a directory that match one part of a pattern, each as a path. dir
// is "" for the working directory.
func globIn(dir, part string) []string {
	if dir != "" && !strings.HasSuffix(dir, "/") {
		dir += "/"
	}
	if !strings.ContainsAny(part, "*?[\\") {
		if _, err := os.Lstat(dir + part); err != nil {
			return nil
		}
		return []string{dir + part}
	}
	entries, err := os.ReadDir(dirOrHere(dir))
	if err != nil {
		return nil // glob(3) treats an unreadable directory as empty
	}
	var found []string
	for _, e := range entries {
		if name := e.Name(); matchName(part, name) {
			found = append(found, dir+name)
		}
	}
	return found
}

func dirOrHere(dir string) string {
	if dir == "" {
		return "."
	}
	return dir
}

// matchName compares one name of a directory with a pattern, as fnmatch(3) does.
func matchName(pattern, name string) bool {
	if strings.HasPrefix(name, ".") && !strings.HasPrefix(pattern, ".") {
		return false
	}
	ok, err := path.Match(strings.ReplaceAll(pattern, "[!", "[^"), name)
	if err != nil {
		return pattern == name
	}
	return ok
}
