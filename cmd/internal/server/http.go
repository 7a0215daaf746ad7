package server

import (
	"fmt"
	"net/http"
	"net/http/pprof"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// newHTTP returns a server for metrics, health checks and profiles. The function checkReady returns why clients cannot
// be served yet, or nil. The function warning returns a less serious problem, or "".
func newHTTP(metrics prometheus.Gatherer, checkReady func() error, warning func() string) *http.Server {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(metrics, promhttp.HandlerOpts{}))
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
