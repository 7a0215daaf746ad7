// Package processlog connects a server to stderr: its log lines, its panics, and its last message.
package processlog

import (
	"fmt"
	"io"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/cmd/internal/server/logqueue"
	"github.com/kcoord/kcoord/internal/panics"
)

const (
	exitPanic   = 2  // the same exit code as Go's runtime uses
	exitStorage = 70 // the same exit code as the default pebblelog.Options.Fatal uses
	// panicInterval is the shortest time between two log lines about panics at the same place.
	panicInterval = time.Minute
	// shutdownWait and crashWait limit how long an exit waits for queued log lines to be written. crashWait is shorter, because a
	// process whose state is broken must end soon.
	shutdownWait, crashWait = 5 * time.Second, time.Second
)

// Log is the log of a server. It is a prometheus.Collector.
type Log struct {
	Logger zerolog.Logger
	queue  *logqueue.Queue

	mu        sync.Mutex
	recovered int
	loggedAt  map[string]time.Time // by the site of the panic
}

// Open returns a log that passes lines of JSON to out, which writes to stderr.
func Open(out io.Writer) *Log {
	signal.Ignore(syscall.SIGPIPE) // otherwise the process ends if the reader of stderr has ended
	queue := logqueue.New(out)
	return &Log{Logger: zerolog.New(queue).With().Timestamp().Logger(), queue: queue, loggedAt: map[string]time.Time{}}
}

// Flush waits for the queued lines at the end of a shutdown.
func (l *Log) Flush() { l.queue.Flush(shutdownWait) }

// HandlePanics turns on the recovery of panics for the whole process.
func (l *Log) HandlePanics() {
	panics.SetHandler(&panics.Handler{
		Recovered: l.logPanic,
		Fatal:     func(p panics.Panic) { l.exit(exitPanic, "panic: "+p.Value+"\n\n"+p.Stack) },
	})
}

func (l *Log) logPanic(p panics.Panic) {
	l.mu.Lock()
	l.recovered++
	total, isDue := l.recovered, time.Since(l.loggedAt[p.Site]) >= panicInterval
	if isDue {
		l.loggedAt[p.Site] = time.Now()
	}
	l.mu.Unlock()
	if isDue {
		l.Logger.Error().Str("panic", p.Value).Int("total", total).Str("stack", p.Stack).Msg(panics.LogMessage)
	}
}

// StorageFailed prints the error and ends the process. It is meant for pebblelog.Options.Fatal.
func (l *Log) StorageFailed(err error) { l.exit(exitStorage, "kcoord: "+err.Error()) }

func (l *Log) exit(status int, message string) {
	l.queue.Flush(crashWait)
	logqueue.PrintLast(func() { fmt.Fprintln(os.Stderr, message) })
	os.Exit(status)
}

var (
	panicsDesc  = prometheus.NewDesc("kcoord_recovered_panics_total", "Panics that kcoord has survived, for example by closing one connection.", nil, nil)
	droppedDesc = prometheus.NewDesc("kcoord_log_dropped_lines_total", "Log lines that stderr did not accept, by kind: audit or other.", []string{"kind"}, nil)
)

// Describe implements prometheus.Collector.
func (*Log) Describe(ch chan<- *prometheus.Desc) {
	ch <- panicsDesc
	ch <- droppedDesc
}

// Collect implements prometheus.Collector.
func (l *Log) Collect(ch chan<- prometheus.Metric) {
	l.mu.Lock()
	recovered := l.recovered
	l.mu.Unlock()
	dropped := l.queue.Dropped()
	ch <- prometheus.MustNewConstMetric(panicsDesc, prometheus.CounterValue, float64(recovered))
	ch <- prometheus.MustNewConstMetric(droppedDesc, prometheus.CounterValue, float64(dropped.Audit), "audit")
	ch <- prometheus.MustNewConstMetric(droppedDesc, prometheus.CounterValue, float64(dropped.Other), "other")
}
