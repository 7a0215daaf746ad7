//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"time"
)

// plan holds the parameters of a run.
type plan struct {
	kcoord string
	broker string
	dir    string

	duration time.Duration
	faults   string
	seed     uint64
	replace  bool

	kills, handovers, offsets int

	coordbench, brokerPIDs, before string
	rounds                         int
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		logf("quorumsoak: FAILED: %v", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	p := plan{kcoord: os.Getenv("SOAK_KCOORD")}
	if len(args) == 0 || p.kcoord == "" {
		return errors.New("usage: SOAK_KCOORD=FILE quorumsoak soak|failover|compare|serve [FLAGS]")
	}
	flags := flag.NewFlagSet(args[0], flag.ExitOnError)
	flags.StringVar(&p.dir, "dir", "", "empty folder for data and logs")
	flags.StringVar(&p.broker, "broker", "", "address of a Kafka broker")
	var command func(context.Context, plan) error
	switch args[0] {
	case "soak":
		command = soak
		flags.DurationVar(&p.duration, "duration", 10*time.Minute, "time during which new faults start")
		flags.StringVar(&p.faults, "faults", "", "names of faults, with commas; empty: all")
		flags.Uint64Var(&p.seed, "seed", rand.Uint64N(1e6), "repeats the choice of faults, but not their timing")
		flags.BoolVar(&p.replace, "replace", true, "also replace every node")
	case "failover":
		command = failover
		flags.IntVar(&p.kills, "kills", 100, "how often the leader gets SIGKILL")
		flags.IntVar(&p.handovers, "handovers", 20, "how often the leader gets SIGTERM")
		flags.IntVar(&p.offsets, "offsets", 1_000_000, "number of stored offsets")
	case "compare":
		command = compare
		flags.StringVar(&p.coordbench, "coordbench", "coordbench", "binary of coordbench")
		flags.StringVar(&p.brokerPIDs, "broker-pids", "", "process ids of the three brokers, with spaces")
		flags.StringVar(&p.before, "before", "", "binary of an earlier kcoord, which also runs alone")
		flags.DurationVar(&p.duration, "warmup", time.Minute, "load on the brokers before the first round")
		flags.IntVar(&p.rounds, "rounds", 5, "measurements of each server")
	case "serve":
		return serve(ctx, p, args[1:])
	default: // ../shared/exactlyonce also runs `txns` commands with this binary
		return syscall.Exec(p.kcoord, append([]string{p.kcoord}, args...), os.Environ())
	}
	if err := flags.Parse(args[1:]); err != nil {
		return err
	}
	if p.dir == "" {
		return errors.New("-dir is missing")
	}
	return command(ctx, p)
}

func logf(format string, args ...any) {
	fmt.Println(time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

// sleep reports whether the time passed before the context ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// output runs a command and returns its output. The error contains the output, too.
func output(ctx context.Context, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out)), nil
}
