package featureguard

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	mv "github.com/kcoord/kcoord/metadataversion"
)

// monitored adds kcoord's groups and ids to a world.
type monitored struct {
	*world
	groups, ids []string
	monitor     *Monitor
	stop        context.CancelFunc
	log         bytes.Buffer
}

func (w *monitored) NoteClusterGroupVersion(had bool) error {
	w.set(func() { w.own.ClusterHadGroupVersion = had })
	return nil
}

func (w *monitored) ConsumerGroups(context.Context) ([]string, error) { return w.list(&w.groups) }
func (w *monitored) IDsOfVersion2(context.Context) ([]string, error)  { return w.list(&w.ids) }

func (w *monitored) list(names *[]string) ([]string, error) {
	w.Lock()
	defer w.Unlock()
	return slices.Clone(*names), w.failure
}

func (w *monitored) restart(t *testing.T) {
	if w.stop != nil {
		w.stop()
	}
	ctx, stop := context.WithCancel(t.Context())
	w.stop = stop
	w.monitor = NewMonitor(w, func() *kmsg.ApiVersionsResponse {
		versions, _ := w.Versions(ctx)
		return versions
	}, zerolog.New(&w.log))
	go w.monitor.Run(ctx)
}

// after makes a change, and checks the affected names half a minute later.
func (w *monitored) after(t *testing.T, change func(), want string) {
	t.Helper()
	w.set(change)
	time.Sleep(30 * time.Second)
	synctest.Wait()
	got := "unknown"
	if needs := w.monitor.Needs(); needs != nil {
		got = fmt.Sprint(needs[0].Names, needs[1].Names)
	}
	if got != want {
		t.Errorf("at %v, the monitor reports %s, want %s", w.levels, got, want)
	}
}

func TestMonitorNoticesDroppedFeatures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &monitored{world: newWorld(), groups: []string{"shipping", "billing"}, ids: []string{"payments"}}
		w.restart(t)
		w.after(t, func() { w.levels[tv] = 1 }, "[] []")
		w.after(t, func() { w.levels[tv] = 0 }, "[] [payments]")
		w.after(t, func() { w.levels[gv] = 0 }, "[billing shipping] [payments]")
		w.after(t, func() { w.failure = errors.New("a shard is closed") }, "unknown")
		w.after(t, func() { w.failure, w.levels = nil, nil }, "unknown")
		w.after(t, func() { w.levels = map[string]int16{} }, "unknown")
		w.after(t, func() { w.levels[mdv] = 33 }, "[billing shipping] [payments]")
		if log := w.log.String(); strings.Count(log, "but kcoord has") != 2 || strings.Contains(log, "no longer") {
			t.Errorf("want one warning for each feature, and no end of either:\n%s", log)
		}

		w.restart(t)
		w.after(t, func() { w.ids = nil }, "[billing shipping] []")
		w.after(t, func() { w.levels[gv] = 1 }, "[] []")
		w.after(t, func() { w.levels[gv], w.own.Levels[mv.GroupVersion] = 0, 0 }, "[] []")
	})
}

func TestMonitorLogsOnlyDropsThatBypassKcoord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &monitored{world: newWorld()}
		w.restart(t)
		w.after(t, func() {}, "[] []")
		w.after(t, func() { w.levels[tv], w.own.Levels[mv.TransactionVersion] = 1, 1 }, "[] []")
		w.after(t, func() { w.levels[gv], w.pending = 0, new(request(gv+"-0")) }, "[] []")
		w.after(t, func() { w.levels[tv], w.pending = 0, nil }, "[] []")
		if log := w.log.String(); strings.Count(log, "\n") != 1 || !strings.Contains(log, "transaction.version has dropped from 1 to 0") {
			t.Errorf("want one line about the last change:\n%s", log)
		}
	})
}

func TestMonitorBeforeKafka4(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &monitored{world: newWorld(), groups: []string{"billing"}}
		w.levels = map[string]int16{mdv: 21}
		w.restart(t)
		w.after(t, func() {}, "[] []")
		w.after(t, func() { w.levels[gv] = 1 }, "[] []")
		w.after(t, func() { w.levels[gv] = 0 }, "[billing] []")
		w.restart(t)
		w.after(t, func() {}, "[billing] []")
		w.after(t, func() { w.groups = nil }, "[] []")
		w.after(t, func() { w.groups = []string{"after-the-rollback"} }, "[] []")
	})
}

func TestCommandNeedsBrokersWithTheFeature(t *testing.T) {
	for supported, want := range map[string]string{mdv: "", tv: "kafka-features.sh --bootstrap-server BROKER upgrade --feature transaction.version=2"} {
		cluster := &kmsg.ApiVersionsResponse{SupportedFeatures: []kmsg.ApiVersionsResponseSupportedFeature{{Name: supported, MaxVersion: 2}}}
		need := needOf(cluster, mv.TransactionVersion, []string{"payments"}, "id", "a protocol", "a remedy")
		if need.Command != want || strings.Contains(need.Text, "Raise") != (want != "") {
			t.Errorf("with %s: %+v", supported, need)
		}
	}
}

func TestNeedStaysShortAndPlain(t *testing.T) {
	names := slices.Repeat([]string{"\x1b[2J\n" + strings.Repeat("x", 30_000)}, 1000)
	need := needOf(&kmsg.ApiVersionsResponse{}, mv.GroupVersion, names, "group", "a protocol", "a remedy")
	if need.Affected != 1000 || len(need.Text) > 4000 || strings.ContainsAny(need.Text, "\x1b\n") || !strings.Contains(need.Text, "and 990 more") {
		t.Errorf("%d are affected: %q", need.Affected, need.Text)
	}
}
