package dashboard

import (
	"compress/gzip"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"time"

	"kvorum/admin/survey"
	"kvorum/admin/text"
)

const streamsMax = 100 // each stream has a compressor of a megabyte

// frame is an event of the stream: all that the first view shows.
type frame struct {
	*survey.Overview
	Job       *jobTitle `json:"job"`               // the action that runs; nil if none does
	SavedAtMs int64     `json:"savedAt,omitempty"` // Unix time of the newest backup in Options.BackupDir; 0 if there is none
}

// stream sends each new overview as a server-sent event. A browser that is slow misses some, and never holds up the survey.
func (d *Dashboard) stream(w http.ResponseWriter, r *http.Request) {
	if _, err := d.identify(r); err != nil {
		answer(w, nil, err)
		return
	}
	select {
	case d.streams <- struct{}{}:
		defer func() { <-d.streams }()
	default:
		answer(w, nil, text.Say("error.streams", streamsMax))
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // nginx would collect the events
	control := http.NewResponseController(w)
	out, flush := io.Writer(w), func() error { return nil }
	if acceptsGzip(r) {
		w.Header().Set("Content-Encoding", "gzip")
		packer := gzip.NewWriter(w)
		defer packer.Close()
		out, flush = packer, packer.Flush
	}
	for {
		p, next := d.survey.Overview()
		data, _ := json.Marshal(frame{p, d.jobs.title(), d.savedAtMs.Load()}) // these types have nothing that JSON lacks
		_ = control.SetWriteDeadline(time.Now().Add(transferMax))             // every connection of the server has deadlines
		if _, err := io.WriteString(out, "data: "+string(data)+"\n\n"); err != nil || flush() != nil || control.Flush() != nil {
			return
		}
		select {
		case <-next:
		case <-r.Context().Done():
			return
		}
		if _, err := d.identify(r); err != nil {
			return
		}
	}
}

func acceptsGzip(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Accept-Encoding"), "gzip")
}
