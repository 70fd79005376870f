package dashboard

import (
	"cmp"
	"net"
	"net/http"
	"net/url"
	"strings"

	"kvorum/admin/reach"
)

// contentPolicy lets the page run only its own scripts, and forbids them to turn text into markup.
const contentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// guard refuses requests that come from another site, or under a name that is not the page's. It takes the path of Options.URL away.
func (d *Dashboard) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer discardBody(w, r)
		h := w.Header()
		h.Set("Content-Security-Policy", contentPolicy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		if d.public != nil && d.public.Path != "" {
			if r.URL.Path == d.public.Path { // the page's links are relative to a directory
				http.Redirect(w, r, d.public.EscapedPath()+"/", http.StatusFound)
				return
			}
			if rest, ok := strings.CutPrefix(r.URL.Path, d.public.Path+"/"); ok { // some proxies have taken the path away already
				r.URL.Path, r.URL.RawPath = "/"+rest, ""
			}
		}
		if r.URL.Path == "/healthz" { // probes use any name, and learn nothing
			_, _ = w.Write([]byte("ok\n")) // the prober notices
			return
		}
		origin := d.originOf(r)
		switch site := r.Header.Get("Sec-Fetch-Site"); {
		case origin == "":
			http.Error(w, "The dashboard is not served under this name. Its address is set by --url; a proxy must pass Host or X-Forwarded-Host on.", http.StatusForbidden)
		case r.Header.Get("Origin") != origin && (r.Header.Get("Origin") != "" || r.Method != http.MethodGet && r.Method != http.MethodHead),
			strings.HasPrefix(r.URL.Path, "/api/") && site != "" && site != "same-origin" && site != "none":
			http.Error(w, "The dashboard answers only its own page: Origin must be "+origin+".", http.StatusForbidden)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// originOf returns the origin of the page that a request is meant for, or "" if its host is not the page's. Another site can
// make its own name lead to 127.0.0.1, but cannot make a browser send a name of loopback. Any port will do, because tunnels change it.
func (d *Dashboard) originOf(r *http.Request) string {
	if d.public != nil {
		forwarded, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Host"), ",")
		if strings.TrimSuffix(strings.ToLower(cmp.Or(forwarded, r.Host)), ":443") == d.public.Host {
			return "https://" + d.public.Host
		}
	}
	from, _, _ := net.SplitHostPort(r.RemoteAddr) // a listener of TCP gives an address with a port
	if !reach.IsLoopback(from) || !reach.IsLoopback((&url.URL{Host: r.Host}).Hostname()) {
		return ""
	}
	if r.TLS != nil {
		return "https://" + r.Host
	}
	return "http://" + r.Host
}
