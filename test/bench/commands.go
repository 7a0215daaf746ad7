//go:build linux

package main

import (
	"errors"
	"syscall"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// idleTurns is a minute by default. After that time, a give-back treats the groups as stopped.
const idleTurns = 60

// commands measures the commands that change many groups. Their baseline is one commit for each of these groups.
func (b *bench) commands() {
	groups := 10 * b.groups
	results := &table{title: "Commands, " + formatCount(groups) + " groups", columns: []string{"kcoord"}, hasRatios: true}
	executables := []string{""}
	if b.against != "" {
		results.columns, executables = []string{"other kcoord", "kcoord"}, []string{b.against, ""}
	}
	defer results.print(b.out)
	for column, executable := range executables {
		b.separately(results.columns[column], func(own *bench) { own.runCommands(results, column, executable, groups) })
	}
}

// runCommands starts a gateway in front of a Kafka that has the groups. The broker's CPU time does not count.
func (b *bench) runCommands(results *table, column int, executable string, groups int) {
	broker := b.startTxnBroker(rig.Settings{"transaction.partition.verification.enable": "false"})
	kafka := kafkaServer(broker)
	clients := b.newOffsetClients(kafka, b.connections, groups, b.partitions[0])
	b.checkServer(kafka, clients.fill())
	s := kcoordServer(results.columns[column], b.startKcoord(broker, 1, executable))
	b.awaitFirstRead(s.kcoord)
	b.checkServer(s, clients.reconnect(s))

	measure := func(label string, work func() error) {
		cpu, elapsed := b.costOf(s, work)
		results.add(label+", CPU (s)", column, cpu.Seconds())
		results.add(label+" (s)", column, elapsed.Seconds())
	}
	run := func(noun, verb string, args ...string) {
		measure("`kcoord "+noun+" "+verb+"`", adminCommand(s, append([]string{noun, verb, "--yes"}, args...)...))
	}
	run("groups", "take", clients.prefix()+".*")
	b.checkServer(s, clients.verify())
	measure("A commit for each group", clients.fill)
	time.Sleep(idleTurns * b.turn)
	run("groups", "give-back", clients.prefix()+".*")
	b.checkServer(s, clients.verify())
	_, err := s.kcoord.Admin("groups", "take", "--yes", clients.prefix()+".*")
	b.checkServer(s, err)
	run("offsets", "reset", "--all-groups", "--all-topics", "--to-earliest")
	if err := clients.verify(); !errors.Is(err, errWrongOffset) {
		b.t.Fatalf("%s: the reset has changed no offset: %v", s.name, err)
	}
	run("offsets", "undo", "--all-groups")
	b.checkServer(s, clients.verify())
}

func adminCommand(s *server, args ...string) func() error {
	return func() error {
		_, err := s.kcoord.Admin(args...)
		return err
	}
}

// costOf returns the CPU time that some work takes at a server, and in the commands that it runs. That includes the
// background work that follows, but the elapsed time does not.
func (b *bench) costOf(s *server, work func() error) (cpu, elapsed time.Duration) {
	b.awaitIdle(s)
	before, began := b.cpuTime(s)+b.commandsTime(), time.Now()
	b.checkServer(s, work())
	elapsed = time.Since(began)
	b.awaitIdle(s)
	return b.cpuTime(s) + b.commandsTime() - before, elapsed
}

// commandsTime returns the CPU time of all child processes that have ended.
func (b *bench) commandsTime() time.Duration {
	var used syscall.Rusage
	b.check(syscall.Getrusage(syscall.RUSAGE_CHILDREN, &used))
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
