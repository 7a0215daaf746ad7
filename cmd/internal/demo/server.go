package demo

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"github.com/kcoord/kcoord/internal/launch"
)

// server is the kcoord process that the demo kills and restarts.
type server struct {
	executable string
	folder     string
	address    string // chosen at the first start and then kept, because clients know it
	admin      string // address of the admin API; changes with each start

	process *launch.Process // nil while kcoord is not running

	mu   sync.Mutex
	last string // last logged warning or error
}

// start starts kcoord and waits until it accepts connections.
func (s *server) start(ctx context.Context) (took time.Duration, err error) {
	listen := s.address
	if listen == "" {
		listen = "127.0.0.1:0"
	}
	args := []string{"dev", "--listen", listen, "--admin", "127.0.0.1:0", "--data", filepath.Join(s.folder, "data")}
	for _, faster := range []string{ // short times, which would not be useful in a real network
		"group.initial.rebalance.delay.ms=500", "group.min.session.timeout.ms=1000",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms=500",
	} {
		args = append(args, "--set", faster)
	}
	began := time.Now()
	if s.process, err = launch.Start(ctx, exec.Command(s.executable, args...), s.logged); err != nil {
		return 0, fmt.Errorf("demo: %w", err)
	}
	s.address, s.admin = s.process.Kafka, s.process.Admin
	return time.Since(began).Round(time.Millisecond), nil
}

// logged remembers a line of kcoord's log if it is a warning or an error.
func (s *server) logged(b []byte) {
	var line struct{ Level, Message, Error string }
	if json.Unmarshal(b, &line) != nil {
		line.Level, line.Message = "error", string(b)
	}
	if line.Level == "info" || line.Level == "debug" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = line.Message
	if line.Error != "" {
		s.last += ": " + line.Error
	}
}

// kill kills kcoord if it is running.
func (s *server) kill() {
	if s.process != nil {
		s.process.Kill()
		s.process = nil
	}
}

// explain adds kcoord's last warning or error to err.
func (s *server) explain(err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last == "" {
		return err
	}
	return fmt.Errorf("%w (kcoord logged: %s)", err, s.last)
}
