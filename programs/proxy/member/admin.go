package member

import (
	"compress/gzip"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"kvorum/base/logx"
	"kvorum/proxy/codis"
)

const (
	bodyBytesMax = 16 << 20        // the most that the admin port reads of a request's body
	discardWait  = 5 * time.Second // how long an answer waits for the rest of a body that no route has read
)

// call serves a request of the admin port, and returns what becomes the JSON of the reply.
type call func(r *http.Request) (any, error)

// routes returns the admin port of codis-proxy, without its pages for profiling.
func (m *Member) routes() http.Handler {
	mux := http.NewServeMux()
	show := func(f func() any) call { return func(*http.Request) (any, error) { return f(), nil } }
	do := func(f func()) call { return func(*http.Request) (any, error) { f(); return "OK", nil } }
	model, slots := show(func() any { return m.model }), show(func() any { return m.proxy.Slots() })
	mux.Handle("GET /{$}", http.RedirectHandler("/proxy", http.StatusFound))
	for pattern, c := range map[string]call{
		"GET /proxy":                              show(func() any { return m.overview(withAll) }),
		"GET /proxy/model":                        model,
		"GET /proxy/stats":                        show(func() any { return m.stats(withAll) }),
		"GET /proxy/slots":                        slots,
		"GET /api/proxy/model":                    model,
		"GET /api/proxy/xping/{auth}":             do(func() {}),
		"GET /api/proxy/stats/{auth}":             m.showStats,
		"GET /api/proxy/stats/{auth}/{flags}":     m.showStats,
		"GET /api/proxy/slots/{auth}":             slots,
		"PUT /api/proxy/start/{auth}":             do(m.proxy.GoOnline),
		"PUT /api/proxy/stats/reset/{auth}":       do(m.resetStats),
		"PUT /api/proxy/forcegc/{auth}":           do(debug.FreeOSMemory),
		"PUT /api/proxy/shutdown/{auth}":          do(m.Shutdown),
		"PUT /api/proxy/loglevel/{auth}/{level}":  m.setLevel,
		"PUT /api/proxy/fillslots/{auth}":         m.fillSlots,
		"PUT /api/proxy/sentinels/{auth}":         m.setSentinels,
		"PUT /api/proxy/sentinels/{auth}/rewatch": do(func() { m.changeSlots(func() { m.watchSentinels(true) }) }),
	} {
		guarded := strings.Contains(pattern, "{auth}")
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { m.answer(w, r, c, guarded) })
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mux.ServeHTTP(w, r)
		// The rest of a refused request is read, too. If the connection were closed while the caller still sends, the caller would
		// see a broken connection instead of the reason.
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(discardWait)) // every connection of the server has deadlines
		_, _ = io.CopyN(io.Discard, r.Body, bodyBytesMax)                              // the answer is the same if the body is cut off
	})
}

func (m *Member) answer(w http.ResponseWriter, r *http.Request, c call, guarded bool) {
	var result any
	err := errors.New("invalid xauth, please check product name & auth")
	if !guarded || subtle.ConstantTimeCompare([]byte(r.PathValue("auth")), []byte(m.auth)) == 1 {
		result, err = c(r)
	}
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	if err != nil {
		w.WriteHeader(codis.StatusFailed)
		result = codis.Failure{Cause: err.Error()}
	}
	out := json.NewEncoder(w)
	out.SetIndent("", "    ")
	_ = out.Encode(result) // a caller that has left needs nothing
}

// readBody reads the JSON of a request.
func readBody(r *http.Request, into any) (err error) {
	var in io.Reader = r.Body
	if r.Header.Get("Content-Encoding") == "gzip" {
		in, err = gzip.NewReader(in)
	}
	if err == nil {
		err = json.NewDecoder(io.LimitReader(in, bodyBytesMax)).Decode(into)
	}
	if err != nil {
		return fmt.Errorf("the body of the request cannot be read: %w", err)
	}
	return nil
}

func (m *Member) showStats(r *http.Request) (any, error) {
	flags, err := strconv.ParseUint("0"+r.PathValue("flags"), 10, 32)
	if err != nil {
		return nil, fmt.Errorf("the flags %q are no number", r.PathValue("flags"))
	}
	return m.stats(flags), nil
}

// LevelCalled returns the level of the log that Codis calls by a word.
func LevelCalled(word string) (level logx.Level, known bool) {
	levels := map[string]logx.Level{"ERROR": logx.LevelWarning, "WARN": logx.LevelWarning, "INFO": logx.LevelNotice, "DEBUG": logx.LevelDebug}
	level, known = levels[strings.ToUpper(word)]
	return level, known
}

func (m *Member) setLevel(r *http.Request) (any, error) {
	level, known := LevelCalled(r.PathValue("level"))
	if !known {
		return nil, errors.New("invalid loglevel")
	}
	m.Log.SetLevel(level)
	return "OK", nil
}

// changeSlots calls f while nobody else changes slots or Sentinels.
func (m *Member) changeSlots(f func()) {
	m.filling.Lock()
	defer m.filling.Unlock()
	f()
}

func (m *Member) fillSlots(r *http.Request) (any, error) {
	var list []*codis.Slot
	if err := readBody(r, &list); err != nil {
		return nil, err
	}
	return "OK", m.fill(list)
}

// fill replaces some slots.
func (m *Member) fill(list []*codis.Slot) (err error) {
	m.changeSlots(func() {
		if err = m.proxy.FillSlots(m.ctx, list); err != nil {
			return
		}
		for _, s := range list {
			m.Log.Verbosef("Slot %d: master %q, former master %q, locked %t", s.ID, s.Master, s.From, s.Locked)
		}
		m.sentinels.filled(list)
		m.watchSentinels(false)
	})
	return err
}

func (m *Member) setSentinels(r *http.Request) (any, error) {
	var body struct {
		Servers []string `json:"servers"`
	}
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	m.changeSlots(func() {
		m.sentinels.set(body.Servers)
		m.watchSentinels(true)
	})
	return "OK", nil
}
