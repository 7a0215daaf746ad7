package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// server is a kcoord process.
type server struct{ *rig.Node }

// start starts kcoord in front of a broker and waits until it is ready.
func start(t rig.T, upstream string) *server {
	n := rig.NewNode(t, rig.Settings{
		"upstream":             upstream,
		"metrics.group.lag":    "off",   // otherwise, readState would load idle groups
		"authorization.enable": "false", // kfake looks like a broker with an authorizer, which doubles the sockets
		"shutdown.timeout.ms":  fmt.Sprint(drainFor.Milliseconds()),
		"transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000",
	}.WithSessions(session))
	n.Env = append(n.Env, fmt.Sprint("GODEBUG=memprofilerate=", sampleBytes))
	n.Start()
	n.AwaitReady()
	return &server{n}
}

// get sends a GET request to the HTTP port.
func (s *server) get(ctx context.Context, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.Settings["http"]+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("soak: %s: %s: %s", path, resp.Status, strings.TrimSpace(string(b)))
	}
	return b, err
}

// state holds the resources that kcoord uses at one moment.
type state struct {
	connections, goroutines, files int // files leaves out openTables
	idle, waiting                  int // KB of idle groups and transactional ids in memory; parked requests
	heap, rss, disk                float64
	cpu                            float64 // CPU seconds so far
}

// readState reads the metrics. If collect is true, it also runs the garbage collector and measures the heap.
func (s *server) readState(ctx context.Context, collect bool) (st state, err error) {
	var heap float64
	if collect {
		if heap, err = s.readHeap(ctx); err != nil {
			return st, err
		}
	}
	b, err := s.get(ctx, "/metrics")
	if err != nil {
		return st, err
	}
	all := map[string]float64{}
	for line := range strings.Lines(string(b)) {
		name, value, ok := strings.Cut(strings.TrimSpace(line), " ")
		if v, err := strconv.ParseFloat(value, 64); ok && err == nil {
			name, _, _ = strings.Cut(name, "{")
			all[name] += v
		}
	}
	const mb = 1 << 20
	return state{
		connections: int(all["kafka_server_socketserver_connections"]), goroutines: int(all["go_goroutines"]),
		files: int(all["process_open_fds"]) - s.openTables(), idle: int(all["kcoord_idle_memory_bytes"]) / 1024, waiting: int(all["kcoord_group_waiting_requests"]),
		heap: heap / mb, rss: all["process_resident_memory_bytes"] / mb, disk: all["kafka_log_size_bytes"] / mb,
		cpu: all["process_cpu_seconds_total"],
	}, nil
}

// openTables counts pebble's open tables, whose number grows with the data. A deleted table is a leak, and does not count:
// Linux appends "(deleted)" to its name. On other systems the result is 0.
func (s *server) openTables() (count int) {
	links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", s.PID()))
	for _, link := range links {
		if target, _ := os.Readlink(link); strings.HasSuffix(target, ".sst") {
			count++
		}
	}
	return count
}

// until calls a function until it succeeds. After the time limit it returns the last error.
func until(ctx context.Context, limit time.Duration, try func() error) error {
	end := time.Now().Add(limit)
	for {
		err := try()
		if err == nil || time.Now().After(end) {
			return err
		}
		select {
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// machineCPU returns the CPU seconds that all processes have used, or 0 if the system is not Linux.
func machineCPU() float64 {
	b, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0
	}
	line, _, _ := strings.Cut(string(b), "\n")
	const ticks = 100 // ticks per second (USER_HZ)
	var used float64
	for i, field := range strings.Fields(line) {
		if v, err := strconv.ParseFloat(field, 64); err == nil && i != 4 && i != 5 && i < 9 { // without idle time and I/O wait; user time already includes guests
			used += v / ticks
		}
	}
	return used
}
