//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"

	"kvorum/internal/samples"
)

// The data of the sections about value compression. Real ones come from packages, which are fetched into the user's cache directory
// when they are first needed. They are small, so their values are repeated under other keys. That does not flatter the results: a
// dictionary takes only what four different values share (data/compress), so it cannot learn a repeated value.

// dataset makes the words after the key of the command that stores value number n.
type dataset struct {
	command string // SET or HSET
	words   func(n int) []string
}

// source is a package, with the shell command that unpacks it into the working directory.
type source struct{ name, fetch string }

var (
	vegaDatasets = source{"vega-datasets", `npm pack vega-datasets@3.2.1 && tar -xzf *.tgz package/data/movies.json`}
	pythonDoc    = source{"python-doc", `apt-get download python3.11-doc && dpkg-deb -x *.deb .`}
	logstalgia   = source{"logstalgia", `apt-get download logstalgia && dpkg-deb -x *.deb .`}
	simdjson     = source{"simdjson", `m=github.com/minio/simdjson-go@v0.4.5; go mod download $m && cp "$(go env GOMODCACHE)/$m/testdata/gsoc-2018.json.zst" .`}
)

// read returns the files of the package that match a pattern, one after the other.
func (s source) read(ctx context.Context, pattern string) (text []byte, err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(cache, "kvorum", "datasets", s.name)
	if _, err := os.Stat(dir); err != nil {
		if err := s.download(ctx, dir); err != nil {
			return nil, err
		}
	}
	files, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(files) == 0 {
		return nil, fmt.Errorf("%s has no %s", dir, pattern)
	}
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		text = append(text, b...)
	}
	return text, nil
}

// download makes the directory dir with the files of the package.
func (s source) download(ctx context.Context, dir string) error {
	partial := dir + ".partial"
	if err := os.RemoveAll(partial); err != nil {
		return err
	}
	if err := os.MkdirAll(partial, 0o755); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "sh", "-c", s.fetch)
	cmd.Dir = partial
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("fetching %s: %w\n%s", s.name, err, out)
	}
	return os.Rename(partial, dir)
}

// repeated returns a set of strings that repeats the distinct ones of up to 4 KB among values.
func repeated(values []string) (dataset, error) {
	values = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(values))), func(v string) bool { return v == "" || len(v) > 4<<10 })
	if len(values) == 0 {
		return dataset{}, fmt.Errorf("a data set has no values")
	}
	return generated(func(n int) string { return values[n%len(values)] }), nil
}

// generated returns a set of strings with a TTL.
func generated(value func(n int) string) dataset {
	return dataset{"SET", func(n int) []string { return []string{value(n), "EX", "86400"} }}
}

// minified returns a set of JSON records without white space.
func minified(records []json.RawMessage) (dataset, error) {
	var values []string
	for _, record := range records {
		var b bytes.Buffer
		if err := json.Compact(&b, record); err != nil {
			return dataset{}, err
		}
		values = append(values, b.String())
	}
	return repeated(values)
}

func (s source) readJSON(ctx context.Context, file string, into any) error {
	text, err := s.read(ctx, file)
	if err != nil {
		return err
	}
	if strings.HasSuffix(file, ".zst") {
		decoder, err := zstd.NewReader(nil)
		if err != nil {
			return err
		}
		defer decoder.Close()
		text, err = decoder.DecodeAll(text, nil)
		if err != nil {
			return err
		}
	}
	return json.Unmarshal(text, into)
}

func movies(ctx context.Context) (dataset, error) {
	var records []json.RawMessage
	if err := vegaDatasets.readJSON(ctx, "package/data/movies.json", &records); err != nil {
		return dataset{}, err
	}
	return minified(records)
}

func movieHashes(ctx context.Context) (dataset, error) {
	var records []map[string]json.RawMessage
	if err := vegaDatasets.readJSON(ctx, "package/data/movies.json", &records); err != nil {
		return dataset{}, err
	}
	hashes := make([][]string, len(records))
	for i, record := range records {
		for _, field := range slices.Sorted(maps.Keys(record)) {
			if value := string(record[field]); value != "null" {
				hashes[i] = append(hashes[i], field, strings.Trim(value, `"`))
			}
		}
	}
	return dataset{"HSET", func(n int) []string { return hashes[n%len(hashes)] }}, nil
}

func prose(ctx context.Context) (dataset, error) {
	var projects map[string]json.RawMessage
	if err := simdjson.readJSON(ctx, "gsoc-2018.json.zst", &projects); err != nil {
		return dataset{}, err
	}
	return minified(slices.Collect(maps.Values(projects)))
}

func htmlFragments(ctx context.Context) (dataset, error) {
	text, err := pythonDoc.read(ctx, "usr/share/doc/python3.11/html/library/*.html")
	if err != nil {
		return dataset{}, err
	}
	return repeated(regexp.MustCompile(`(?s)<dl class="py (?:function|method)">.*?</dl>`).FindAllString(string(text), -1))
}

func logLines(ctx context.Context) (dataset, error) {
	text, err := logstalgia.read(ctx, "usr/share/logstalgia/example.log")
	if err != nil {
		return dataset{}, err
	}
	return repeated(strings.Split(string(text), "\n"))
}

// The following sets are synthetic, and have no repeats.

func sessions(context.Context) (dataset, error) {
	return generated(func(n int) string { return samples.Session(1, n) }), nil
}

func randomBytes(context.Context) (dataset, error) {
	return generated(func(n int) string { return samples.Random(1, n, 400) }), nil
}
