//go:build linux

package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

type mode struct {
	name, help  string
	run         func(*bench)
	sharesKafka bool
}

// scaleModes are the parts of the mode scale.
var scaleModes = []mode{
	{"node", "commits by number of groups and shape, transactions and memory, beside Kafka", func(b *bench) { b.scale("One node", 1) }, false},
	{"quorum", "the same with three nodes, beside three brokers", func(b *bench) { b.scale("Three nodes", 3) }, false},
	{"capped", "start, listing, failover and expiry under a memory cap", (*bench).capped, false},
}

// modes is in the order of the mode all. Modes that share a Kafka must follow each other.
var modes = slices.Concat(scaleModes, []mode{
	{"sustained", "commits of many groups for minutes, after a reconnect and after a restart, beside Kafka", (*bench).sustained, false},
	{"serial", "CPU of a commit at a quorum with 1, 8 and 64 times the connections, and the parts that use only one core", (*bench).serial, false},
	{"start", "start after SIGKILL, beside Kafka", (*bench).start, false},
	{"failover", "time without a leader in a quorum", (*bench).failover, false},
	{"cluster", "ten members with SASL in each group, whose coordinator is killed, beside three brokers", (*bench).cluster, false},
	{"relay", "OffsetCommit with sidecars on new brokers, at kcoord's leader and at a follower", (*bench).relay, false},
	{"commits", "OffsetCommit by number of partitions, beside Kafka", (*bench).commits, true},
	{"fetches", "OffsetFetch, beside Kafka", (*bench).fetches, true},
	{"groups", "heartbeats and rebalances, beside Kafka", (*bench).membership, true},
	{"transactions", "transactions with records through a gateway, beside Kafka", (*bench).transactions, false},
	{"forwarding", "Produce and Fetch through kcoord and plain proxies, without and with TLS", (*bench).forwarding, false},
	{"sidecar", "Produce and Fetch with SASL_SSL: a sidecar and its broker together, beside the broker alone", (*bench).sidecar, false},
	{"loop", "the exactly-once loop with offsets and replication 3, beside Kafka; also with a slow disk, which needs strace", (*bench).loop, false},
	{"replicas", "records, transactions and restarts with replication 3: sidecars on all and on new brokers, beside Kafka", (*bench).replicas, false},
	{"replicas_tls", "the same with TLS, without sidecars on new brokers", (*bench).replicasWithTLS, false},
	{"consumers", "consumer groups of KIP-848, beside Kafka", (*bench).consumers, false},
	{"age", "age of the mirror while all groups are busy", (*bench).mirrorAge, false},
	{"watch", "the first read, CPU time and memory of kcoord watch, and its views", (*bench).watch, false},
	{"commands", "take, give-back, reset and undo for ten times -groups, beside a commit for each group; also with -against", (*bench).commands, false},
	{"exporter", "the requests of a lag exporter for ten times -groups, as a ratio to the Kafka behind kcoord", (*bench).exporter, false},
	{"refusals", "a refused commit in a small and in a large group", (*bench).refusals, false},
	{"history", "CPU for the history of -groups, beside that of a tenth of them", (*bench).history, false},
	{"scrape", "time and CPU of /metrics by number of groups; also with -against", (*bench).scrapes, false},
})

type options struct {
	modes                        []mode
	groups, connections, offsets int
	members, segmentMB           int
	partitions, sizes            numbers
	storedGroups, storedIDs      numbers
	cappedPartitions, capMiB     int
	rounds, repeats, failovers   int
	turn                         time.Duration
	warmup, minorWarmup          time.Duration // the second is for loads that are no headline figures
	against                      string
	settings                     rig.Settings
}

// numbers is the value of a flag with a list.
type numbers []int

func (n *numbers) String() string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(*n), "[]"), " ", ",")
}

func (n *numbers) Set(list string) error {
	*n = nil
	for text := range strings.SplitSeq(list, ",") {
		number, err := strconv.Atoi(text)
		if err != nil || number < 1 {
			return errors.New("use positive numbers, such as 10,100")
		}
		*n = append(*n, number)
	}
	return nil
}

// bench is the state of a run.
type bench struct {
	options
	t   rig.T // owns the processes of the current mode
	out io.Writer

	env    []string     // the current mode's additional variables for kcoord
	common rig.Settings // the current mode's additional settings for both Kafka and kcoord

	kafka      *rig.Broker // shared by consecutive modes; nil if it does not run
	kafkaOwner *scope
	names      int // how many names newName has returned
}

func main() {
	serveSplicesIfAsked()
	o, err := parseOptions(os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(2)
	}
	debug.SetGCPercent(400) // the clients share the cores with the servers
	rig.Program(func(t rig.T) { rig.Check(t, run(t, o, os.Stdout)) })
}

func parseOptions(args []string) (options, error) {
	o := options{
		partitions: numbers{10, 1, 100}, sizes: numbers{1000, 10_000, 100_000},
		storedGroups: numbers{100_000, 1_000_000}, storedIDs: numbers{10_000, 100_000}, settings: rig.Settings{},
	}
	flags := flag.NewFlagSet("bench", flag.ExitOnError)
	flags.IntVar(&o.groups, "groups", 1000, "groups that commit or fetch, except in the mode scale")
	flags.Var(&o.sizes, "sizes", "ascending `numbers` of groups that commit in the modes node, quorum and scrape; sustained, watch and age use the last")
	flags.Var(&o.storedGroups, "stored-groups", "`numbers` of groups in the mode capped")
	flags.Var(&o.storedIDs, "stored-ids", "`numbers` of transactional ids in the mode capped")
	flags.IntVar(&o.cappedPartitions, "stored-partitions", 1, "offsets of each group in the mode capped")
	flags.IntVar(&o.capMiB, "cap", 768, "memory of each kcoord in the mode capped, in `MiB`")
	flags.IntVar(&o.connections, "connections", 64, "connections to each server; each has one request in flight")
	flags.IntVar(&o.offsets, "offsets", 1_000_000, "stored offsets for start and failover")
	flags.IntVar(&o.members, "members", 100_000, "stored members in the mode consumers; a thousandth converge, and a hundredth are assigned")
	flags.IntVar(&o.segmentMB, "segment", 1000, "size of the log in the mode watch, in `MB`")
	flags.Var(&o.partitions, "partitions", "`numbers` of partitions in a request; only the mode commits uses more than the first number")
	flags.IntVar(&o.rounds, "rounds", 7, "rounds of each load")
	flags.IntVar(&o.repeats, "repeats", 3, "restarts, lists, later views, later scrapes, and failovers in the mode capped")
	flags.IntVar(&o.failovers, "failovers", 20, "failovers with each signal")
	flags.DurationVar(&o.turn, "turn", time.Second, "duration of the load on one server in a round; 75 % longer in the modes node and quorum")
	flags.DurationVar(&o.warmup, "warmup", time.Minute, "shortest warm-up of Kafka with each load; kcoord gets a twentieth")
	flags.StringVar(&o.against, "against", "", "another kcoord `executable` that replaces Kafka in the modes that say \"beside\", and joins the modes forwarding and sidecar")
	flags.Func("set", "a setting for all kcoords, as `KEY=VALUE`; can be repeated", func(pair string) error {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return errors.New("use KEY=VALUE")
		}
		o.settings[key] = value
		return nil
	})
	flags.Usage = func() {
		fmt.Fprint(flags.Output(), "Usage: go run ./test/bench [FLAGS] MODE...\n\nModes:\n")
		for _, m := range append(modes,
			mode{name: "scale", help: "node, quorum and capped, in over an hour on two cores"},
			mode{name: "all", help: "all of these, which takes hours; minor loads get a third of the warm-up"},
		) {
			fmt.Fprintf(flags.Output(), "  %-14s%s\n", m.name, m.help)
		}
		fmt.Fprint(flags.Output(), "\nFlags:\n")
		flags.PrintDefaults()
	}
	var names []string
	for _ = flags.Parse(args); flags.NArg() > 0; _ = flags.Parse(flags.Args()[1:]) { // Parse exits after an error
		names = append(names, flags.Arg(0))
	}
	if !slices.IsSorted(o.sizes) || len(slices.Compact(slices.Clone(o.sizes))) < len(o.sizes) {
		return o, fmt.Errorf("-sizes has %s: each number must be larger than the one before", &o.sizes)
	}
	if min(o.groups, o.connections, o.offsets, o.members, o.segmentMB, o.rounds, o.repeats, o.failovers, o.cappedPartitions, o.capMiB) < 1 || o.turn <= 0 {
		return o, errors.New("all numbers and -turn must be positive")
	}
	err := o.selectModes(names)
	return o, err
}

func (o *options) selectModes(names []string) error {
	o.minorWarmup = o.warmup
	if slices.Equal(names, []string{"all"}) {
		o.modes, o.minorWarmup = modes, o.warmup/3
		return nil
	}
	for _, name := range names {
		if name == "scale" {
			o.modes = append(o.modes, scaleModes...)
			continue
		}
		i := slices.IndexFunc(modes, func(m mode) bool { return m.name == name })
		if i < 0 {
			return fmt.Errorf("unknown mode %q: -h lists the modes", name)
		}
		o.modes = append(o.modes, modes[i])
	}
	if len(names) == 0 {
		return errors.New("name a mode: -h lists them")
	}
	return nil
}

// run runs all selected modes, even if some of them fail.
func run(t rig.T, o options, out io.Writer) error {
	b := &bench{options: o, out: out, kafkaOwner: newScope(t)}
	defer b.stopKafka()
	var failed []string
	for _, m := range o.modes {
		if err := t.Context().Err(); err != nil {
			return err // a signal has arrived
		}
		began, s := time.Now(), newScope(t)
		fmt.Fprintf(out, "## %s\n\n", m.name)
		b.t, b.common, b.env = s, nil, nil
		if !m.sharesKafka {
			b.stopKafka()
		}
		if !s.run(func() { m.run(b) }) {
			failed = append(failed, m.name)
			b.stopKafka() // it may be the cause
		}
		t.Logf("%s took %s", m.name, time.Since(began).Round(time.Second))
	}
	if failed != nil {
		return fmt.Errorf("these modes failed: %s", strings.Join(failed, ", "))
	}
	return nil
}

func (b *bench) check(err error) { rig.Check(b.t, err) }

// newName returns a prefix for groups and transactional ids. No two servers or loads share one, and all have the same
// length, because the length affects the size of records.
func (b *bench) newName() string {
	b.names++
	return fmt.Sprintf("bench%03d", b.names)
}
