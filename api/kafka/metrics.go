package kafka

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/internal/workarounds"
)

// metrics contains the metrics of the listener. Metrics that Kafka also has are named like those of the JMX exporter
// with its usual rules:
//
//	kafka_network_requestmetrics_requests_total{request,version}   received requests, including forwarded ones
//	kafka_network_requestmetrics_errors_total{request,error}       error codes in kcoord's own responses
//	kafka_network_requestmetrics_total_time_seconds{request}       from receiving a request until its response is sent
//	kafka_network_requestmetrics_request_bytes_total{request}      size of received requests
//	kafka_network_requestmetrics_response_bytes_total{request}     size of sent responses
//	kafka_server_socketserver_connections                          open connections
//	kafka_server_socketserver_connections_total                    accepted connections
//	kafka_server_socketserver_connections_refused_total            connections over max.connections or max.connections.per.ip
//	kcoord_listener_connections_closed_total{reason}               closed by kcoord; see closeReasons
//	kcoord_listener_workarounds_total{name}                        uses of the rows of workarounds.Table
//	kcoord_listener_legacy_requests_total{request,version,outcome} requests in versions that Kafka 4 removed: allowed, warned, denied
//	kcoord_listener_passed_requests_total{request}                 requests passed through for the broker's groups and transactional ids
//	kcoord_transactions_legacy_commits_total{outcome}              transactional commits that name no member: allowed, warned, denied
//	kcoord_transactions_stale_requests_total                       requests whose producer has a newer connection
type metrics struct {
	apis           map[kmsg.Key]*apiMetrics
	errors         *prometheus.CounterVec
	open           prometheus.Gauge
	accepted, over prometheus.Counter
	closed         *prometheus.CounterVec
	workarounds    *prometheus.CounterVec
	staleRequests  prometheus.Counter
	legacy         *prometheus.CounterVec
	oldRequests    *prometheus.CounterVec
	passed         *prometheus.CounterVec
}

// apiMetrics contains the metrics of one API. They are looked up once, and not for each request.
type apiMetrics struct {
	name     string
	min      int16
	requests []prometheus.Counter // by version, beginning with min; the last one counts all other versions
	time     prometheus.Observer
	in, out  prometheus.Counter
}

func newMetrics(r prometheus.Registerer, served []call.API) *metrics {
	if r == nil {
		r = prometheus.NewRegistry()
	}
	counter := func(name, what string, labels ...string) *prometheus.CounterVec {
		v := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: what}, labels)
		r.MustRegister(v)
		return v
	}
	requests := counter("kafka_network_requestmetrics_requests_total", "Received requests.", "request", "version")
	in := counter("kafka_network_requestmetrics_request_bytes_total", "Size of received requests.", "request")
	out := counter("kafka_network_requestmetrics_response_bytes_total", "Size of sent responses.", "request")
	times := prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "kafka_network_requestmetrics_total_time_seconds", Help: "Time from receiving a request until its response is sent.",
		Buckets: prometheus.ExponentialBuckets(0.0001, 3, 12),
	}, []string{"request"})
	m := &metrics{
		apis:     map[kmsg.Key]*apiMetrics{},
		errors:   counter("kafka_network_requestmetrics_errors_total", "Error codes in the coordinator's responses.", "request", "error"),
		open:     prometheus.NewGauge(prometheus.GaugeOpts{Name: "kafka_server_socketserver_connections", Help: "Number of open connections."}),
		accepted: prometheus.NewCounter(prometheus.CounterOpts{Name: "kafka_server_socketserver_connections_total", Help: "Accepted connections."}),
		over:     prometheus.NewCounter(prometheus.CounterOpts{Name: "kafka_server_socketserver_connections_refused_total", Help: "Connections refused because of a connection limit."}),
		closed:   counter("kcoord_listener_connections_closed_total", "Connections closed by kcoord, by reason.", "reason"),
	}
	m.legacy = counter("kcoord_transactions_legacy_commits_total", "Transactional offset commits that name no group member.", "outcome")
	m.oldRequests = counter("kcoord_listener_legacy_requests_total",
		"Requests in versions that Kafka 4 removed: allowed, warned or denied. `kcoord clients list --old` names their clients.", "request", "version", "outcome")
	m.passed = counter("kcoord_listener_passed_requests_total", "Requests passed through for groups and transactional ids that the broker owns.", "request")
	m.workarounds = counter("kcoord_listener_workarounds_total", "Uses of workarounds for faults of client libraries.", "name")
	for _, row := range workarounds.Table {
		m.workarounds.WithLabelValues(string(row.Name))
	}
	m.staleRequests = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "kcoord_transactions_stale_requests_total", Help: "Late requests refused because their producer has a newer connection.",
	})
	r.MustRegister(times, m.open, m.accepted, m.over, m.staleRequests)
	for i := range served {
		a := &served[i]
		name := apiName(a.Key)
		am := &apiMetrics{name: name, min: a.Min, time: times.WithLabelValues(name), in: in.WithLabelValues(name), out: out.WithLabelValues(name)}
		for v := a.Min; v <= a.Max; v++ {
			am.requests = append(am.requests, requests.WithLabelValues(name, strconv.Itoa(int(v))))
		}
		am.requests = append(am.requests, requests.WithLabelValues(name, "other"))
		m.apis[a.Key] = am
	}
	return m
}

func (m *metrics) request(key kmsg.Key, version int16, bytes int) {
	a := m.apis[key]
	i := int(version) - int(a.min)
	if i < 0 || i >= len(a.requests) {
		i = len(a.requests) - 1
	}
	a.requests[i].Inc()
	a.in.Add(float64(bytes))
}

func (m *metrics) response(key kmsg.Key, bytes int) { m.apis[key].out.Add(float64(bytes)) }
func (m *metrics) answered(key kmsg.Key, after time.Duration) {
	m.apis[key].time.Observe(after.Seconds())
}

func (m *metrics) passedThrough(key kmsg.Key) { m.passed.WithLabelValues(m.apis[key].name).Inc() }

func (m *metrics) failed(key kmsg.Key, code int16) {
	name := "UNKNOWN_SERVER_ERROR"
	if e := kerr.TypedErrorForCode(code); e != nil {
		name = e.Message
	}
	m.errors.WithLabelValues(m.apis[key].name, name).Inc()
}

func (m *metrics) connected() { m.accepted.Inc(); m.open.Inc() }
func (m *metrics) refused()   { m.over.Inc() }

func (m *metrics) disconnected(err error) {
	if label := closeReasonOf(err).label; label != "" {
		m.closed.WithLabelValues(label).Inc()
	}
}

func (m *metrics) workedAround(name workarounds.Name) {
	m.workarounds.WithLabelValues(string(name)).Inc()
}

// CountError implements call.Reports.
func (c *conn) CountError(key kmsg.Key, code int16) {
	c.srv.m.failed(key, code)
}

// CountError also tells package workarounds about the error.
func (c *directConn) CountError(key kmsg.Key, code int16) {
	c.conn.CountError(key, code)
	c.workarounds.NoteError(code)
}
