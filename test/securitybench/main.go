//go:build linux

// Command securitybench compares servers and security protocols. scripts/security-bench.sh starts the servers.
//
// Each argument is NAME,PROTOCOL,ADDRESS,PID. The first one is the baseline for CPU time. The servers get load in short
// turns, so that a slow minute of the machine affects all of them.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/kcoord/kcoord/internal/quantile"
)

var (
	broker      = flag.String("broker", "", "address of a PLAINTEXT listener of Kafka that allows everything")
	trusted     = flag.String("trust", "", "PEM file with the certificate of the servers")
	connections = flag.Int("conns", 64, "connections to each server; each has one request in flight")
	rounds      = flag.Int("rounds", 161, "rounds of each workload")
	turn        = flag.Duration("turn", 100*time.Millisecond, "duration of the load on each server in a round")
	warmup      = flag.Duration("warmup", 6*time.Second, "duration of the load on each server before the first round")
)

// server is one listener of a process.
type server struct {
	name, protocol, address string
	pid                     int
	clients                 []*client
}

// results contains one value for each round.
type results struct {
	rate, p99, cpu []float64 // operations per second, ms, µs per operation
}

func main() {
	flag.Parse()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "securitybench:", err)
		os.Exit(1)
	}
}

func run() error {
	certificate, err := os.ReadFile(*trusted)
	if err != nil {
		return err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
	config.RootCAs.AppendCertsFromPEM(certificate)
	if err := prepareBroker(*broker); err != nil {
		return fmt.Errorf("preparing the broker: %w", err)
	}
	var all []*server
	for _, arg := range flag.Args() {
		s, err := openServer(arg, config)
		if err != nil {
			return fmt.Errorf("%s: %w", arg, err)
		}
		all = append(all, s)
	}
	if err := compare("Commits", all, (*client).commit); err != nil {
		return err
	}
	return compare("Transactions", all, (*client).transact)
}

func openServer(arg string, config *tls.Config) (*server, error) {
	fields := strings.Split(arg, ",")
	pid, err := strconv.Atoi(fields[len(fields)-1])
	if err != nil || len(fields) != 4 {
		return nil, fmt.Errorf("use NAME,PROTOCOL,ADDRESS,PID")
	}
	s := &server{name: fields[0], protocol: fields[1], address: fields[2], pid: pid}
	for i := range *connections {
		c, err := connect(s, fmt.Sprint("bench-", s.address, "-", i), config)
		if err != nil {
			return nil, err
		}
		s.clients = append(s.clients, c)
	}
	return s, nil
}

func compare(title string, all []*server, operation func(*client) error) error {
	for _, s := range all {
		if err := s.measure(operation, *warmup, &results{}); err != nil {
			return err
		}
	}
	measured := make([]results, len(all))
	for range *rounds {
		for _, i := range rand.Perm(len(all)) {
			if err := all[i].measure(operation, *turn, &measured[i]); err != nil {
				return err
			}
		}
	}
	fmt.Printf("\n| %s, medians | Protocol | Per second | p99 | CPU for each | CPU × first row (quartiles) |\n|---|---|---|---|---|---|\n", title)
	for i, r := range measured {
		var ratios []float64
		for round, cpu := range r.cpu {
			ratios = append(ratios, cpu/measured[0].cpu[round])
		}
		fmt.Printf("| %s | %s | %.0f | %.1f ms | %.1f µs | %.3f (%.2f–%.2f) |\n", all[i].name, all[i].protocol,
			quantile.Median(r.rate), quantile.Median(r.p99), quantile.Median(r.cpu),
			quantile.Median(ratios), quantile.Of(ratios, 0.25), quantile.Of(ratios, 0.75))
	}
	return nil
}

// measure repeats an operation on all connections, and adds a round to the results.
func (s *server) measure(operation func(*client) error, d time.Duration, r *results) error {
	before, err := s.cpuTime()
	if err != nil {
		return err
	}
	began, latencies := time.Now(), make([][]time.Duration, len(s.clients))
	var load errgroup.Group
	for i, c := range s.clients {
		load.Go(func() error {
			for at := time.Now(); at.Sub(began) < d; at = time.Now() {
				if err := operation(c); err != nil {
					return fmt.Errorf("%s with %s: %w", s.name, s.protocol, err)
				}
				latencies[i] = append(latencies[i], time.Since(at))
			}
			return nil
		})
	}
	if err := load.Wait(); err != nil {
		return err
	}
	took := time.Since(began)
	after, err := s.cpuTime()
	all := slices.Concat(latencies...)
	r.rate = append(r.rate, float64(len(all))/took.Seconds())
	r.p99 = append(r.p99, quantile.Of(all, 0.99).Seconds()*1e3)
	r.cpu = append(r.cpu, (after-before).Seconds()*1e6/float64(len(all)))
	return err
}

// cpuTime reads the CPU clock of the process. The ticks in /proc are too coarse for short turns.
func (s *server) cpuTime() (time.Duration, error) {
	clock := int32(^s.pid<<3 | 2) // as in clock_getcpuclockid(3)
	var used unix.Timespec
	if err := unix.ClockGettime(clock, &used); err != nil {
		return 0, fmt.Errorf("reading the CPU time of %s: %w", s.name, err)
	}
	return time.Duration(used.Nano()), nil
}
