//go:build linux

package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

// serialParts are the parts of a leader that use only one core at a time. Different parts mostly run in parallel. Each pattern
// selects functions of a CPU profile, with their callees. A function that takes a lock counts whole, even for a read lock.
var serialParts = []struct{ name, pattern string }{
	{"Proposing entries", `pebblelog.\(\*Leader\).proposeLoop`},
	{"Writing the quorum's log", `quorum.\(\*Replica\).appendLoop`},
	{"Applying entries", `quorum.\(\*Replica\).applyLoop`},
	{"Messages to and from followers", `link.\(\*Sender\).Run|quorum.\(\*Replica\).serveMessages`},
	{"Releasing replies", `pebblelog.\(\*Backend\).reportLoop`},
	{"Pebble's write-ahead log", `record.\(\*LogWriter\).flushLoop`},
	{"Folds and cleaning", `pebblelog.\(\*Backend\).(foldLoop|foldOld|cleanLoop)`},
	{"Flushes and compactions", `pebble/v2.\(\*DB\).(flush|compact)$|sstable.\(\*RawColumnWriter\).drainWriteQueue`},
	{"Locks of the whole node", `stacks.\(\*Pool\).(take|keep)|upstream.\(\*Topics\).Find|topicids.\(\*topicLog\)|historystore.\(\*(hints|changeLog)\).add|pebblelog.\(\*queue.*\).add`},
}

// serial finds the share of a commit that more cores cannot speed up.
func (b *bench) serial() {
	s := kcoordServer("kcoord", b.startKcoord(b.startUpstream(), 3, ""))
	s.processes = []process{s.kcoord}
	clients := b.newOffsetClients(s, b.connections, 10*b.groups, b.partitions[0])
	b.prepareGroups(s, clients, clients.size(), changedPartitions)
	operations := clients.operations(changedPartitions.commit)
	b.takeWindows(s, operations, 1)
	file := filepath.Join(b.t.TempDir(), "cpu.pprof")
	measured := b.measure(s, operations, func() { b.saveProfile(s, file) })
	b.checkServer(s, clients.verify())

	results := &table{title: "A commit at the leader, " + formatCount(clients.size()) + " groups", columns: []string{"CPU (µs)", "share (%)"}}
	add := func(label string, percent float64) {
		results.add(label, 0, measured.cpu*percent/100)
		results.add(label, 1, percent)
	}
	add("All work", 100)
	var patterns []string
	for _, part := range serialParts {
		add(part.name, b.shareOf(file, part.pattern))
		patterns = append(patterns, part.pattern)
	}
	add("All serial parts", b.shareOf(file, strings.Join(patterns, "|")))
	results.print(b.out)
}

// saveProfile takes a CPU profile of two windows.
func (b *bench) saveProfile(s *server, file string) {
	length := 2 * windowTurns * b.turn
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
