package backupbench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/freeport"
	"github.com/kcoord/kcoord/internal/launch"
	"github.com/kcoord/kcoord/internal/quantile"
	"github.com/kcoord/kcoord/internal/rawclient"
)

const (
	topic      = "orders"
	partitions = 100 // each group has an offset for all of them
	committers = 8   // each commits ten partitions, again and again without a pause
)

func BenchmarkBackup(b *testing.B) {
	exe := filepath.Join(b.TempDir(), "kcoord")
	must(b, launch.Build(exe))
	for _, c := range []struct{ nodes, offsets int }{{1, 1_000_000}, {1, 2_000_000}, {3, 1_000_000}} {
		b.Run(fmt.Sprintf("nodes=%d/offsets=%d", c.nodes, c.offsets), func(b *testing.B) {
			r := &rig{b: b, exe: exe, dir: b.TempDir(), results: map[string][]float64{}}
			r.start(c.nodes)
			var next atomic.Int64
			r.commitWhile(partitions, func(int) (int, bool) {
				group := int(next.Add(1)) - 1
				return group, group < c.offsets/partitions
			})
			for b.Loop() {
				r.measure(c.offsets)
			}
			b.ReportMetric(0, "ns/op")
			for unit, all := range r.results {
				b.ReportMetric(quantile.Median(all), unit)
			}
		})
	}
}

func must(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

type rig struct {
	b        *testing.B
	exe, dir string
	leader   *launch.Process
	results  map[string][]float64 // by unit
}

func (r *rig) record(unit string, value float64) { r.results[unit] = append(r.results[unit], value) }

func (r *rig) command(line string) *exec.Cmd {
	cmd := exec.Command(r.exe, strings.Fields(line)...)
	cmd.Dir = r.dir
	return cmd
}

// start starts a single kcoord or a quorum. The first node leads.
func (r *rig) start(nodes int) {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(partitions, topic))
	must(r.b, err)
	r.b.Cleanup(broker.Close)
	first := freeport.Address()
	for id := range nodes {
		flags := fmt.Sprintf(" --data node%d", id)
		if nodes > 1 {
			listen, how := first, "--standalone"
			if id > 0 {
				listen, how = "127.0.0.1:0", "--no-initial-controllers"
			}
			flags += fmt.Sprintf(" --set quorum.node.id=%d --set quorum.listen=%s --set quorum.bootstrap.servers=%s", id, listen, first)
			must(r.b, r.command("storage format -t bench "+how+flags).Run())
		}
		serve := "serve --listen 127.0.0.1:0 --admin 127.0.0.1:0 --set gateway.listen=0=127.0.0.1:0 --upstream " + broker.ListenAddrs()[0]
		p, err := launch.Start(context.Background(), r.command(serve+flags), nil)
		must(r.b, err)
		r.b.Cleanup(p.Kill)
		if id == 0 {
			r.leader = p
			r.retry("offsets set group-0 " + topic + ":0=0 --yes --admin " + p.Admin)
		} else {
			r.retry(fmt.Sprintf("quorum add %d --admin %s", id, p.Admin))
		}
	}
}

func (r *rig) retry(line string) {
	for began := time.Now(); ; {
		out, err := r.command(line).CombinedOutput()
		if err == nil {
			return
		}
		if time.Since(began) > time.Minute {
			r.b.Fatalf("%s: %s", line, out)
		}
	}
}

// commitWhile commits n offsets of each group that next returns. It returns the p99 of the commits in milliseconds.
func (r *rig) commitWhile(n int, next func(committer int) (group int, ok bool)) float64 {
	var running sync.WaitGroup
	times := make([][]uint32, committers) // in microseconds
	for i := range committers {
		conn, err := rawclient.Dial(r.leader.Kafka)
		must(r.b, err)
		running.Go(func() {
			defer conn.Close()
			for group, ok := next(i); ok; group, ok = next(i) {
				req := rawclient.CommitRequest(fmt.Sprint("group-", group), "", -1, topic, 0, n, 0, nil)
				for p := range n {
					req.Topics[0].Partitions[p].Offset = rand.Int64N(1 << 32) // equal offsets would compress too well
				}
				began := time.Now()
				resp, err := rawclient.Do(conn, req, kmsg.NewPtrOffsetCommitResponse())
				if err == nil {
					err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
				}
				if err != nil {
					r.b.Error(err)
					return
				}
				times[i] = append(times[i], uint32(time.Since(began).Microseconds()))
			}
		})
	}
	running.Wait()
	return float64(quantile.Of(slices.Concat(times...), 0.99)) / 1000
}

// underLoad records the p99 of commits and the leader's peak memory while a function runs. It returns the p99.
func (r *rig) underLoad(name string, f func()) float64 {
	proc := fmt.Sprint("/proc/", r.leader.PID())
	must(r.b, os.WriteFile(proc+"/clear_refs", []byte("5"), 0)) // resets the peak
	var isDone atomic.Bool
	go func() { f(); isDone.Store(true) }()
	p99 := r.commitWhile(10, func(i int) (int, bool) { return i, !isDone.Load() })
	if r.b.Failed() {
		r.b.FailNow()
	}
	r.record("p99-"+name+"-ms", p99)
	r.record("server-"+name+"-MiB", peakMiB(r.leader.PID()))
	return p99
}

// peakMiB returns the highest resident memory of a process, or 0 after its end.
func peakMiB(pid int) (peak float64) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	_, _ = fmt.Sscan(rest, &peak)
	return peak / 1024
}

// backup runs a subcommand of kcoord backup, and records its time and peak memory. It polls, because the peak that wait
// reports includes the memory of this process.
func (r *rig) backup(name, args string, offsets int) {
	var out strings.Builder
	cmd := r.command("backup " + name + " file -o json " + args)
	cmd.Stdout, cmd.Stderr = &out, &out
	began, peak := time.Now(), 0.0
	err := cmd.Start()
	if err == nil {
		for now := 1.0; now > 0; peak = max(peak, now) {
			time.Sleep(20 * time.Millisecond)
			now = peakMiB(cmd.Process.Pid)
		}
		err = cmd.Wait()
	}
	if err != nil || !strings.Contains(out.String(), fmt.Sprintf(`"offsets":%d,`, offsets)) {
		r.b.Errorf("%s: %v: %s", name, err, &out)
	}
	r.record(name+"-s", time.Since(began).Seconds())
	r.record(name+"-MiB", peak)
}

func (r *rig) measure(offsets int) {
	before := r.underLoad("before", func() { time.Sleep(3 * time.Second) })
	during := r.underLoad("saving", func() { r.backup("save", "--admin "+r.leader.Admin, offsets) })
	r.record("p99-ratio", during/before)
	r.backup("restore", "--data restored", offsets)
	info, err := os.Stat(filepath.Join(r.dir, "file"))
	must(r.b, err)
	r.record("file-MiB", float64(info.Size())/(1<<20))
	must(r.b, os.RemoveAll(filepath.Join(r.dir, "restored")))
}
