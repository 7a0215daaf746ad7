//go:build linux

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// committers is the number of connections that commit during a save.
const committers = 8

// backup saves while clients commit. Then it restores the file, and reads all offsets from the restored folder.
func (b *bench) backup() {
	upstream := b.startUpstream()
	c := b.startKcoord(upstream, 1, "")
	s := kcoordServer("kcoord", c)
	stored := b.store(s)
	clients := b.newOffsetClients(s, committers, committers, b.partitions[0])
	commits := clients.operations((*offsetClient).commit)
	b.takeTurn(s, commits)

	commands := &table{columns: []string{"save", "restore"}}
	impact := &table{columns: []string{"before a save", "during a save"}, hasRatios: true}
	record := func(column int, turn sample) {
		impact.add("Commits per second", column, turn.rate)
		impact.add("Commit, p99 (ms)", column, turn.p99)
		impact.add("Server's memory (MiB)", column, s.residentMiB())
	}
	file := filepath.Join(b.t.TempDir(), "kcoord.backup")
	var restored *rig.Node
	for range b.repeats {
		record(0, b.measure(s, commits, func() { time.Sleep(2 * b.turn) }))
		record(1, b.measure(s, commits, func() { b.runBackup(commands, 0, file, "--admin", c.Nodes[0].Settings["admin"]) }))
		restored = b.newKcoord(upstream)
		b.runBackup(commands, 1, file, "--data", restored.Data())
	}
	restored.Start()
	restored.AwaitReady()
	b.check(stored.reconnect(&server{address: restored.Address}))
	b.check(stored.verify())
	b.check(clients.verify())
	commands.print(b.out)
	impact.print(b.out)
}

// runBackup runs the subcommand of `kcoord backup` that a column is named after. It polls for the peak memory, because
// the peak that wait(2) reports includes the memory of this process.
func (b *bench) runBackup(results *table, column int, file string, flags ...string) {
	verb := results.columns[column]
	cmd := exec.Command(rig.Executable(b.t), append([]string{"backup", verb, file, "-o", "json"}, flags...)...)
	cmd.Env = []string{} // kcoord takes settings from the environment
	began, peak := time.Now(), 0.0
	p := rig.Background(b.t, "kcoord backup "+verb, cmd)
	for ; p.Runs(); time.Sleep(10 * time.Millisecond) {
		peak = max(peak, memoryMiB(p, "VmHWM"))
	}
	results.add("Time (s)", column, time.Since(began).Seconds())
	results.add("Peak memory of the command (MiB)", column, peak)
	if !cmd.ProcessState.Success() {
		b.t.Fatalf("kcoord backup %s: %s", verb, strings.TrimSpace(p.Log()))
	}
	info, err := os.Stat(file)
	b.check(err)
	results.add("File (MiB)", column, float64(info.Size())/(1<<20))
}
