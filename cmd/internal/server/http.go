package server

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/pprof"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"
	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/extras/web"
	"github.com/kcoord/kcoord/cmd/internal/health"
	"github.com/kcoord/kcoord/cmd/internal/server/httpaccess"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/panics"
)

// serveHTTP serves the HTTP port. If there is none, it serves the port that kcoord dev opens for the web page.
func (s *server) serveHTTP(l listeners, broker *admin.Broker, a *admin.Server) {
	socket, mux := cmp.Or(l.http, l.page), http.NewServeMux()
	if socket == nil {
		return
	}
	access := httpaccess.Access{Access: s.adminAccess, Log: s.log.Sample(&zerolog.BurstSampler{Burst: 10, Period: time.Minute})}
	if l.admin != nil {
		access.Address = l.admin.Addr().(*net.TCPAddr).AddrPort()
		access.Host, _, _ = net.SplitHostPort(s.config.Admin)
	}
	if l.http != nil {
		mux = monitoringRoutes(access.GuardMetrics(s.mayHideNames, s.metricsHandler(broker)), access.Guard("the profiler", profileRoutes()),
			s.checkAlive, s.checkReady, s.readinessWarning)
	}
	if s.config.HasPage {
		status := &health.Recent{Reader: s.statusReader(a), Problem: s.problem}
		page := web.New(web.Options{Admin: a.InProcess(), Access: access, Status: status.Get, Health: s.problem})
		page.Register(mux)
		s.onClose(func(context.Context) error { page.Close(); return nil })
	}
	h := newHTTP(mux)
	// Close does not wait for requests in flight. That is harmless, because monitoring systems repeat their requests. Ignore the
	// error: with HTTPS, Close closes the socket twice, and the second attempt fails.
	s.onClose(func(context.Context) error { _ = h.Close(); return nil })
	s.serve("http", func() error { return access.Serve(h, limitConnections(socket, s.fileLimits.http)) })
}

// mayHideNames reports whether the brokers may hide some groups or topics from a client, because they may require a login or have
// ACLs.
func (s *server) mayHideNames() bool {
	return s.config.IsSecured() || s.config.AuthorizesIfNeeded() && s.upstream.MayHaveAuthorizer()
}

// pageURL returns the address of the page for a browser on this machine, or "" if the page is off.
func (s *server) pageURL(l listeners) string {
	socket := cmp.Or(l.http, l.page)
	if socket == nil || l.admin == nil || !s.config.HasPage {
		return ""
	}
	at := socket.Addr().(*net.TCPAddr)
	u := url.URL{Scheme: "http", Host: at.String(), Path: "/"}
	if at.IP.IsUnspecified() {
		u.Host = net.JoinHostPort("localhost", strconv.Itoa(at.Port))
	}
	if c := s.adminAccess.TLS; c != nil && (c.ClientAuth != tls.NoClientCert || !at.IP.IsLoopback() && !at.IP.IsUnspecified()) {
		u.Scheme = "https"
	}
	return u.String()
}

// problem returns the error and the warning of /readyz, or "" if all is well.
func (s *server) problem() string {
	err, warning := s.checkReady(), s.warning()
	switch {
	case err == nil:
		return warning
	case warning == "":
		return err.Error()
	}
	return err.Error() + ", and " + warning
}

func (s *server) metricsHandler(broker *admin.Broker) metricsHandler {
	metrics := metricsHandler{gatherer: s.metrics}
	if s.config.GroupLag != "off" {
		metrics.topic = func(name string) *upstream.Topic { return s.upstream.Topics().Asked(name) }
		metrics.lag = func(ctx context.Context) (*lag.Snapshot, bool) {
			node := s.nodes.open.Load()
			if node == nil {
				return nil, false
			}
			snapshot := s.lags.ForScrape(ctx, admin.LagSource(node, broker))
			return snapshot, s.nodes.open.Load() == node
		}
	}
	return metrics
}

// monitoringRoutes returns the routes for metrics, health checks and profiles. The functions checkAlive and checkReady return why
// /livez and /readyz fail, or nil. The function warning returns a less serious problem, or "".
func monitoringRoutes(metrics, profiles http.Handler, checkAlive, checkReady func() error, warning func() string) *http.ServeMux {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", metrics)
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) {
		if err := checkAlive(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		err := checkReady()
		if errors.As(err, new(outageError)) && r.URL.Query().Get("tolerate") == "broker-outage" {
			fmt.Fprintln(w, "ok, but", err)
			return
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		if problem := warning(); problem != "" {
			fmt.Fprintln(w, "ok, but", problem)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	mux.Handle("/debug/pprof/", profiles)
	return mux
}

func profileRoutes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index) // without pprof.Cmdline: the command line may contain passwords
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return mux
}

// newHTTP returns a server that limits the size and the duration of requests.
func newHTTP(mux *http.ServeMux) *http.Server {
	return &http.Server{
		Handler:        http.MaxBytesHandler(catchPanics(mux), 64<<10),
		MaxHeaderBytes: 32 << 10,
		// ReadTimeout covers the whole request. net/http can take another 500 ms to close the connection.
		ReadTimeout: 9500 * time.Millisecond,
		// net/http/pprof extends WriteTimeout by the requested duration of a profile.
		WriteTimeout: 30 * time.Second,
		IdleTimeout:  time.Minute,
	}
}

// catchPanics handles panics before net/http sees them. net/http would recover from all panics, even from those of the
// coordinator, which must end the process.
func catchPanics(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if panics.Catch(func() { h.ServeHTTP(w, r) }) != nil {
			panic(http.ErrAbortHandler) // closes the connection, so that a part of a response does not look complete
		}
	})
}

// metricsHandler serves all metrics in Prometheus's text format, which every scraper reads. It writes the lag metrics directly,
// because the registry would need half a kilobyte for each series.
type metricsHandler struct {
	gatherer prometheus.Gatherer
	// lag is nil if lag metrics are off. Otherwise it returns the latest snapshot of the lag, or a nil snapshot if none is
	// computed yet. On a follower, isLeader is false.
	lag func(context.Context) (_ *lag.Snapshot, isLeader bool)
	// topic returns a topic from kcoord's cached view of the cluster's topics, or nil.
	topic func(name string) *upstream.Topic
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
		wg.Go(func() { _ = panics.Catch(func() { snapshot, hasLag = h.lag(ctx) }) }) // after a panic, only the lag is missing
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
		writeLag(out, snapshot, h.topic)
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
