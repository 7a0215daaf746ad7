//go:build linux

package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

// serialParts are the parts of a leader that use only one core at a time. Different parts mostly run in parallel. Each pattern
// selects functions of a CPU profile, with their callees. A function that takes a lock counts whole, even for a read lock.
var serialParts = []struct{ name, pattern string }{
	// Proposing, writing, sending and applying wait for each other, because only one entry is in flight.
	{"Replication", `pebblelog.\(\*Leader\).proposeLoop|quorum.\(\*Replica\).(appendLoop|applyLoop|serveMessages)|link.\(\*Sender\).Run`},
	{"Releasing replies", `pebblelog.\(\*Backend\).reportLoop`},
	{"Pebble's write-ahead log", `record.\(\*LogWriter\).flushLoop`},
	{"Folds and cleaning", `pebblelog.\(\*Backend\).(foldLoop|foldOld|cleanLoop)`},
	{"Flushes and compactions", `pebble/v2.\(\*DB\).(flush|compact)$|sstable.\(\*RawColumnWriter\).drainWriteQueue`},
	{"Locks of the whole node", `stacks.\(\*Pool\).(take|keep)|upstream.\(\*Topics\).Find|topicids.\(\*topicLog\)|historystore.\(\*(hints|changeLog)\).add|pebblelog.\(\*queue.*\).add`},
}

// serial finds the share of a commit that more cores cannot speed up. With more connections, each entry has more commits.
func (b *bench) serial() {
	results := &table{title: "A commit at a quorum, " + formatCount(10*b.groups) + " groups"}
	defer results.print(b.out)
	counts := []int{b.connections, 8 * b.connections, 64 * b.connections}
	for _, connections := range counts {
		results.columns = append(results.columns, formatCount(connections)+" connections")
	}
	for column, connections := range counts {
		b.separately("the load with "+results.columns[column], func(own *bench) { own.measureSerial(results, column, connections) })
	}
}

func (b *bench) measureSerial(results *table, column, connections int) {
	add := func(label string, value float64) { results.add(label, column, value) }
	upstream := b.startUpstream()
	s := kcoordServer("kcoord", b.startKcoord(upstream, 3, ""))
	broker, follower := upstream.Dev, s.processes[slices.IndexFunc(s.processes, func(p process) bool { return p != s.kcoord })]
	s.processes = []process{s.kcoord}
	clients := b.newOffsetClients(s, connections, 10*b.groups, b.partitions[0])
	b.prepareGroups(s, clients, clients.size(), changedPartitions)
	operations := clients.operations(changedPartitions.commit)
	b.takeWindows(s, operations, 1)

	cpuOf := func(p process) float64 { return b.cpuTime(&server{processes: []process{p}}).Seconds() * 1e6 }
	followerBefore, brokerBefore := cpuOf(follower), cpuOf(broker)
	file := filepath.Join(b.t.TempDir(), "cpu.pprof")
	measured := b.measure(s, operations, func() { b.saveProfile(s, file) })
	add("Commits per second", measured.rate)
	add("Leader's CPU (µs)", measured.cpu)
	add("A follower's CPU (µs)", (cpuOf(follower)-followerBefore)/measured.count)
	add("CPU of the broker behind kcoord (µs)", (cpuOf(broker)-brokerBefore)/measured.count)
	b.checkServer(s, clients.verify())

	var patterns []string
	for _, part := range serialParts {
		add(part.name+" (µs)", measured.cpu*b.shareOf(file, part.pattern)/100)
		patterns = append(patterns, part.pattern)
	}
	add("All serial parts (µs)", measured.cpu*b.shareOf(file, strings.Join(patterns, "|"))/100)
}

// saveProfile takes a CPU profile of one window.
func (b *bench) saveProfile(s *server, file string) {
	length := windowTurns * b.turn
	page, err := s.kcoord.OpenPage(fmt.Sprint("/debug/pprof/profile?seconds=", max(int(length.Seconds()), 1)), length+rawclient.ResponseTimeout)
	b.checkServer(s, err)
	defer page.Close()
	profile, err := io.ReadAll(page)
	b.checkServer(s, err)
	b.check(os.WriteFile(file, profile, 0o600))
}

var shownShare = regexp.MustCompile(`accounting for \S+, ([\d.]+)% of`)

// shareOf returns the percentage of a profile's samples in which a function matches a pattern.
func (b *bench) shareOf(file, pattern string) float64 {
	out, err := exec.CommandContext(b.t.Context(), "go", "tool", "pprof", "-top", "-nodefraction=0", "-focus", pattern, file).CombinedOutput()
	match := shownShare.FindSubmatch(out)
	if err != nil || match == nil {
		b.t.Fatalf("go tool pprof: %v: %s", err, out)
	}
	percent, err := strconv.ParseFloat(string(match[1]), 64)
	b.check(err)
	if percent == 0 {
		b.t.Logf("the profile has no sample of %s: check whether these functions still exist", pattern)
	}
	return percent
}
