package server

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/pprof"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"

	"github.com/kcoord/kcoord/internal/lag"
)

// newHTTP returns a server for metrics, health checks and profiles. The function checkReady returns why clients cannot
// be served yet, or nil. The function warning returns a less serious problem, or "".
func newHTTP(metrics http.Handler, checkReady func() error, warning func() string) *http.Server {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", metrics)
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if err := checkReady(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		if problem := warning(); problem != "" {
			fmt.Fprintln(w, "ok, but", problem)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	mux.HandleFunc("/debug/pprof/", pprof.Index) // without pprof.Cmdline: the command line may contain passwords
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return &http.Server{
		Handler:        http.MaxBytesHandler(mux, 64<<10),
		MaxHeaderBytes: 32 << 10,
		ReadTimeout:    10 * time.Second, // for the whole request including its headers
		// net/http/pprof extends this by the requested duration of a profile.
		WriteTimeout: 30 * time.Second,
		IdleTimeout:  time.Minute,
	}
}

// metricsHandler serves all metrics in Prometheus's text format, which every scraper reads. It streams the lag past the
// registry, which would need half a kilobyte for each series.
type metricsHandler struct {
	gatherer prometheus.Gatherer
	// lag returns the lag, or nil if it is not computed yet. On a follower it returns false. Without lag metrics the field
	// is nil.
	lag func(context.Context) (_ *lag.Snapshot, isLeader bool)
}

// lagTimeout limits how long a scrape waits for lag. Prometheus waits ten seconds for all metrics.
const lagTimeout = 5 * time.Second

func (h metricsHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var (
		snapshot *lag.Snapshot
		hasLag   bool
		wg       sync.WaitGroup
	)
	if h.lag != nil {
		ctx, cancel := context.WithTimeout(r.Context(), lagTimeout)
		defer cancel()
		wg.Go(func() { snapshot, hasLag = h.lag(ctx) })
	}
	families, err := h.gatherer.Gather()
	wg.Wait()
	if err != nil {
		http.Error(w, "collecting the metrics: "+err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", string(expfmt.NewFormat(expfmt.TypeTextPlain)))
	var body io.Writer = w
	if acceptsGzip(r) {
		w.Header().Set("Content-Encoding", "gzip")
		compressed, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // fails only for an invalid level
		defer func() { _ = compressed.Close() }()
		body = compressed
	}
	out := bufio.NewWriterSize(body, 64<<10)
	defer func() { _ = out.Flush() }() // writes fail only if the scraper has left
	for _, f := range families {
		_, _ = expfmt.MetricFamilyToText(out, f)
	}
	if hasLag {
		writeLag(out, snapshot)
	}
}

func acceptsGzip(r *http.Request) bool {
	for coding := range strings.SplitSeq(strings.Join(r.Header.Values("Accept-Encoding"), ","), ",") {
		name, weight, _ := strings.Cut(strings.ReplaceAll(coding, " ", ""), ";q=")
		if q, err := strconv.ParseFloat(weight, 64); name == "gzip" {
			return err != nil || q > 0
		}
	}
	return false
}
