//go:build linux

package main

import (
	"bytes"
	"io"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// toolJVM has the options that Kafka's scripts give to a tool.
var toolJVM = []string{
	"-server", "-Xmx256M", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
	"-XX:+ExplicitGCInvokesConcurrent", "-XX:MaxInlineLevel=15", "-Djava.awt.headless=true",
}

// dumper is a command that prints a segment.
type dumper struct {
	name    string
	command []string // lacks only the segment
	env     []string // nil for the environment of this process
	record  string   // occurs once for each record in the output
}

// dump times kafka-dump-log and `kcoord log dump` with the same segment.
func (b *bench) dump() {
	kcoord := []string{rig.Executable(b.t), "log", "dump"}
	dumpers := []dumper{
		{"kafka-dump-log", slices.Concat([]string{"java", "-cp", rig.Jars(b.t, rig.KafkaVersion)}, toolJVM,
			[]string{"org.apache.kafka.tools.DumpLogSegments", "--offsets-decoder", "--files"}), nil, "\n| offset: "},
		{"kcoord", kcoord, []string{}, "Z "}, // the end of the timestamp
		{"kcoord -o json", slices.Concat(kcoord, []string{"-o", "json"}), []string{}, `,"timestamp":`},
	}
	b.checkDumpers(dumpers)

	size := b.segmentMB * 1_000_000
	whole, tenth := b.writeSegment(size), b.writeSegment(size/10)
	results := &table{hasRatios: true}
	for _, d := range dumpers {
		results.columns = append(results.columns, d.name)
	}
	for range b.repeats {
		for column, d := range dumpers {
			elapsed, cpu, peak := b.runDumper(d, whole, nil)
			results.add("Dump (s)", column, elapsed.Seconds())
			results.add("Dump, MB per second", column, float64(whole.size)/1e6/elapsed.Seconds())
			results.add("Dump, CPU (s)", column, cpu.Seconds())
			results.add("Peak memory (MiB)", column, peak)
			if column > 0 {
				_, _, peak = b.runDumper(d, tenth, nil)
				results.add("Peak memory with a tenth of the segment (MiB)", column, peak)
			}
		}
	}
	results.print(b.out)
}

// checkDumpers fails unless each dumper prints all records of a small segment, and decodes its offsets and members.
func (b *bench) checkDumpers(dumpers []dumper) {
	small := b.writeSegment(1_000_000)
	for _, d := range dumpers {
		var out bytes.Buffer
		b.runDumper(d, small, &out)
		for text, want := range map[string]int{d.record: small.records, `"commitTimestamp":`: small.offsets, `"assignedPartitions":`: small.members} {
			if got := bytes.Count(out.Bytes(), []byte(text)); got != want || want == 0 {
				b.t.Fatalf("%s printed %q %d times, want %d", d.name, text, got, want)
			}
		}
	}
}

type pid int

func (p pid) PID() int { return int(p) }

// runDumper writes the output to stdout, or to /dev/null if stdout is nil. It polls for the peak memory, as runBackup does.
func (b *bench) runDumper(d dumper, s segment, stdout io.Writer) (elapsed, cpu time.Duration, peakMiB float64) {
	var stderr strings.Builder
	cmd := exec.CommandContext(b.t.Context(), d.command[0], slices.Concat(d.command[1:], []string{s.path})...)
	cmd.Env, cmd.Stdout, cmd.Stderr = d.env, stdout, &stderr
	began := time.Now()
	b.check(cmd.Start())
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	for {
		peakMiB = max(peakMiB, memoryMiB(pid(cmd.Process.Pid), "VmHWM"))
		select {
		case <-time.After(10 * time.Millisecond):
		case err := <-exited:
			if err != nil {
				b.t.Fatalf("%s: %v: %s", d.name, err, strings.TrimSpace(stderr.String()))
			}
			return time.Since(began), cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), peakMiB
		}
	}
}
