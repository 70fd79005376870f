package dashboard

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"strings"

	"kvorum/admin/text"
)

//go:embed web
var web embed.FS

// file is a file of the page.
type file struct {
	plain, packed []byte
	kind, tag     string
}

// loadFiles returns the files of the page by their names.
func loadFiles() map[string]*file {
	kinds := map[string]string{"": "text/plain", ".html": "text/html", ".css": "text/css", ".js": "text/javascript", ".json": "application/json"}
	files := map[string]*file{}
	for _, from := range []struct {
		files   embed.FS
		pattern string
	}{{web, "web/*.*"}, {web, "web/uplot/*"}, {text.Dictionaries, "*.json"}} {
		names, _ := fs.Glob(from.files, from.pattern) // neither memory nor the files in the binary fail
		for _, name := range names {
			plain, _ := from.files.ReadFile(name)
			var packed bytes.Buffer
			packer, _ := gzip.NewWriterLevel(&packed, gzip.BestCompression)
			_, _ = packer.Write(plain)
			_ = packer.Close()
			sum := sha256.Sum256(plain)
			files[strings.TrimPrefix(name, "web/")] = &file{plain, packed.Bytes(), kinds[path.Ext(name)] + "; charset=utf-8", fmt.Sprintf(`W/"%x"`, sum[:8])}
		}
	}
	return files
}

func (d *Dashboard) serveFile(w http.ResponseWriter, r *http.Request) {
	f := d.files()[cmp.Or(strings.TrimPrefix(r.URL.Path, "/"), "index.html")]
	if f == nil {
		http.NotFound(w, r)
		return
	}
	h := w.Header()
	h.Set("Cache-Control", "no-cache") // a browser asks whether its copy of the file is still current
	h.Set("ETag", f.tag)
	h.Set("Vary", "Accept-Encoding")
	if r.Header.Get("If-None-Match") == f.tag {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	h.Set("Content-Type", f.kind)
	body := f.plain
	if acceptsGzip(r) {
		h.Set("Content-Encoding", "gzip")
		body = f.packed
	}
	_, _ = w.Write(body) // the browser has gone
}
