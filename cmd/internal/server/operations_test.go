package server

import (
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
	"github.com/kcoord/kcoord/storage/pebblelog"
	"github.com/kcoord/kcoord/storage/quorum"
)

func (n *testNode) logs(text string) error {
	return expect("logged "+text, strings.Contains(n.logged(), text), true)
}

func TestDifferingRetention(t *testing.T) {
	t.Parallel()
	g := gatewayOf(startBroker(t, "one"))
	all := startQuorum(t, g, g+" offsets.retention.minutes=1")
	eventually(t, func() error {
		leader, followers := findLeader(t, all)
		d, err := adminpb.NewQuorumClient(followers[0].conn).DescribeQuorum(t.Context(), &adminpb.DescribeQuorumRequest{})
		node := map[int32]string{0: "1", 1: "0"}[d.GetLeaderId()]
		const warning = "its offsets.retention.minutes is 1"
		return errors.Join(err, expect("described", strings.Contains(d.String(), warning), true), leader.logs(warning), followers[0].logs(warning),
			leader.serves("/metrics", `kcoord_quorum_differing_settings{node="`+node+`"} 1`),
			leader.serves("/metrics", `kcoord_quorum_clock_offset_seconds{node="`+node+`"}`))
	})
}

func TestCallsNeedClusterID(t *testing.T) {
	n := startQuorum(t, gatewayOf(startBroker(t, "one")))[0]
	for _, service := range []string{"\xffKQ\x02", "\xffKQ\x03"} {
		c := must(net.Dial("tcp", n.quorumAddress()))
		must(io.WriteString(c, service))
		if _, err := c.Read(make([]byte, 1)); err == nil {
			t.Fatalf("service %q has answered", service)
		}
		c.Close()
	}
	eventually(t, func() error { return n.logs("has not shown its cluster id") })
}

func TestLeaderOnOldCopyStaysStopped(t *testing.T) {
	q := &quorumNode{s: &server{config: config.Config{Data: t.TempDir()}}, membership: &datafolder.Membership{DirectoryID: [16]byte{7}}}
	q.fail(quorum.ErrLedOnOldCopy)
	if err := datafolder.CheckSecondQuorum(q.s.config.Data, q.membership); err == nil || !strings.Contains(err.Error(), "old copy") {
		t.Errorf("a restart returns %v", err)
	}
}

func TestSecondQuorumStaysStopped(t *testing.T) {
	t.Parallel()
	g := gatewayOf(startBroker(t, "one"))
	first, dir := startQuorum(t, g, g)[0], t.TempDir()
	m := datafolder.Membership{ClusterID: "AAAAAAAAAAAAAAAAAAAAAQ", NodeID: 7, DirectoryID: [16]byte{7}, Standalone: true}
	if err := datafolder.Format(dir, m); err != nil {
		t.Fatal(err)
	}
	second := startNode(t, g+" data="+dir+" quorum.bootstrap.servers="+first.quorumAddress())
	eventually(t, func() error { return second.logs("has begun a second quorum") })
	<-second.Exited
	restarted := &server{config: config.Config{Data: dir}}
	if err := restarted.openQuorumStorage(&m); err == nil || !strings.Contains(err.Error(), "second quorum") {
		t.Errorf("a restart returns %v", err)
	}
	m.DirectoryID[0]++
	if err := datafolder.CheckSecondQuorum(dir, &m); err != nil {
		t.Errorf("after a restore: %v", err)
	}
}

// lines receives a logger's output.
type lines chan string

func (l lines) Write(p []byte) (int, error) {
	l <- string(p)
	return len(p), nil
}

func TestStalledDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hangs atomic.Bool
		resume, stop, log := make(chan struct{}), make(chan struct{}), make(lines)
		fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && hangs.Load() {
				<-resume
			}
			return nil
		}))
		s := &server{log: zerolog.New(log), isolation: sidecars.NewIsolation(), backend: must(pebblelog.Open("data", coordinator.Index, pebblelog.Options{FS: fs}))}
		defer s.backend.Close()
		defer close(stop)
		s.listening.Store(true)
		go s.watchDisk(stop)
		expectLine := func(want string) {
			select {
			case line := <-log:
				if !strings.Contains(line, want) {
					t.Errorf("logged %s", line)
				}
			case <-time.After(2 * maxDiskWait):
				t.Fatalf("%q was not logged", want)
			}
		}
		synctest.Wait()
		hangs.Store(true)
		go s.backend.Update(true, func(b *pebble.Batch) error { return b.Set([]byte{pebblelog.ReplicaSpace}, nil, nil) })
		expectLine("the disk is stalled")
		if err := s.checkReady(); err == nil || !strings.Contains(err.Error(), "has not finished for 10s") {
			t.Errorf("the readiness check returns %v", err)
		}
		close(resume)
		expectLine("the disk works again")
	})
}
