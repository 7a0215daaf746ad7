package featureguard

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/internal/model/features"
	mv "github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
)

const mdv, tv, gv = mv.FeatureName, "transaction.version", "group.version"

// world is kcoord's records and the brokers. Its fields are the state and the faults of both.
type world struct {
	sync.Mutex
	own         upgrade.Finalized
	pending     *features.Request
	isLossy     bool // each downgrade of kcoord loses the offsets of a group
	hasVersion2 bool // a producer of kcoord has used transaction version 2
	unknownIDs  []string
	isRewriting bool
	highest     mv.Version // that all nodes know
	failure     error      // of changes and of writes to the ledger
	undo        *string    // of the latest change

	levels    map[string]int16 // nil: the brokers are down
	obstacles []string
	isSlow    bool
	asked     []string // the changes whose obstacles were read
}

func newWorld() *world {
	return &world{
		own: upgrade.Finalized{Version: mv.Latest, Levels: mv.Defaults(mv.Latest)}, highest: mv.Latest,
		levels: map[string]int16{mdv: 33, tv: 2, gv: 1},
	}
}

func locked[T any](w *world, f func() T) T {
	w.Lock()
	defer w.Unlock()
	return f()
}

func (w *world) set(f func()) { locked(w, func() any { f(); return nil }) }

func (w *world) Finalized() upgrade.Finalized {
	return locked(w, func() upgrade.Finalized { return w.own })
}
func (w *world) Pending() *features.Request {
	return locked(w, func() *features.Request { return w.pending })
}

func (w *world) RewriteStatus() upgrade.RewriteStatus {
	return upgrade.RewriteStatus{Running: locked(w, func() bool { return w.isRewriting })}
}

func (w *world) SetPending(r *features.Request) error {
	w.Lock()
	defer w.Unlock()
	if w.failure == nil {
		w.pending = r
	}
	return w.failure
}

func (w *world) Change(_ context.Context, c upgrade.Change) (*upgrade.Result, error) {
	w.Lock()
	defer w.Unlock()
	plan := mv.NewPlanner(w.own.Target(), c.To).Plan()
	switch {
	case w.failure != nil:
		return nil, w.failure
	case c.To.Version > w.highest:
		return nil, upgrade.ErrUnsupported
	case w.isLossy && !c.Force:
		loss := mv.Loss{What: mv.TopicID, Records: 3, Type: 1, Entities: 1, Top: []mv.EntityCount{{Entity: "billing", Records: 3}}}
		return nil, &upgrade.LossyError{Plan: &mv.Plan{To: c.To, Losses: []mv.Loss{loss}}}
	case plan.Refusal() != "" && !c.Force:
		return nil, &upgrade.LossyError{Plan: plan}
	case !c.DryRun:
		w.own, w.pending = upgrade.Finalized{Version: c.To.Version, Levels: c.To.Levels}, nil
		w.undo = new(c.By.(features.Cause).Undo())
	}
	return &upgrade.Result{}, nil
}

func (w *world) IDsOfVersion2(context.Context) ([]string, error) {
	if w.hasVersion2 {
		return []string{"refunds", "payments"}, nil
	}
	return nil, nil
}

func (w *world) IDsOfUnknownVersion(context.Context) ([]string, error) { return w.unknownIDs, nil }

func (w *world) Versions(context.Context) (*kmsg.ApiVersionsResponse, error) {
	w.Lock()
	defer w.Unlock()
	if w.levels == nil {
		return nil, errors.New("no broker")
	}
	resp := &kmsg.ApiVersionsResponse{}
	for name, level := range w.levels {
		resp.FinalizedFeatures = append(resp.FinalizedFeatures, kmsg.ApiVersionsResponseFinalizedFeature{Name: name, MaxVersionLevel: level})
	}
	return resp, nil
}

func (w *world) Obstacles(ctx context.Context, from, to mv.Target) (all []features.Obstacle, _ error) {
	if w.isSlow {
		<-ctx.Done()
	}
	w.asked = append(w.asked, show(from)+" to "+show(to))
	for _, reason := range w.obstacles {
		all = append(all, features.Obstacle{IsAtBrokers: true, Reason: reason})
	}
	return all, ctx.Err()
}

func show(t mv.Target) string {
	return fmt.Sprintf("%s/%d/%d", t.Version, t.Levels[mv.TransactionVersion], t.Levels[mv.GroupVersion])
}

// request reads updates such as "metadata.version-21" for a downgrade, and "group.version+1" for an upgrade.
func request(updates ...string) (r features.Request) {
	for _, text := range updates {
		i := strings.IndexAny(text, "+-")
		u := features.Update{Name: text[:i], IsDowngrade: text[i] == '-'}
		_, _ = fmt.Sscan(text[i+1:], &u.Level)
		r.Updates = append(r.Updates, u)
	}
	return r
}

func unsafe(r features.Request) features.Request { r.IsUnsafe = true; return r }

// run runs a test with fake time and a running guard. The function do checks the refusal of a step against a pattern.
func run(t *testing.T, w *world, test func(t *testing.T, do func(features.Step, features.Request, string))) {
	synctest.Test(t, func(t *testing.T) {
		g := New(w, w, zerolog.Nop())
		go g.Run(t.Context())
		test(t, func(step features.Step, r features.Request, want string) {
			t.Helper()
			refusal, err := g.Do(t.Context(), features.Call{Step: step, Request: r, Timeout: 20 * time.Second})
			if err != nil {
				refusal = "error: " + err.Error()
			}
			if (refusal == "") != (want == "") || !regexp.MustCompile(want).MatchString(refusal) {
				t.Errorf("step %d of %s: got %q, want %q", step, describe(r), refusal, want)
			}
		})
	})
}

func (w *world) expect(t *testing.T, own string, isPending bool) {
	t.Helper()
	if got := show(w.Finalized().Target()); got != own || (w.Pending() != nil) != isPending {
		t.Errorf("kcoord is at %s with the pending request %v, want %s and %t", got, w.Pending(), own, isPending)
	}
}

func TestOwnRecordsFollow(t *testing.T) {
	for _, c := range []struct {
		own, highest mv.Version
		r            features.Request
		want         string
	}{
		{mv.Latest, mv.Latest, request(mdv + "+25"), "4.4-IV2/2/1"},
		{mv.Latest, mv.Latest, unsafe(request(mdv + "-19")), "3.7-IV4/0/0"},
		{mv.Latest, mv.Latest, request(mdv+"-30", tv+"-1"), "4.3-IV0/1/1"},
		{mv.Latest, mv.Latest, request(gv + "-0"), "4.4-IV2/2/0"},
		{mv.Latest, mv.Latest, request("streams.version-0", "other.version+3"), "4.4-IV2/2/1"},
		{mv.V3_7_IV4, mv.Latest, request(mdv+"-30", tv+"-1"), "3.7-IV4/0/0"},
		{mv.V3_7_IV4, mv.Latest, request(mdv + "+33"), "4.4-IV2/0/0"},
		{mv.V3_7_IV4, mv.Latest, request(mdv+"+40", tv+"+3", gv+"+1"), "4.4-IV2/2/1"},
		{mv.V3_7_IV4, mv.V3_9_IV0, request(mdv+"+33", tv+"+2", "eligible.leader.replicas.version+1"), "3.9-IV0/2/0"},
	} {
		w := newWorld()
		w.own, w.highest = upgrade.Finalized{Version: c.own, Levels: mv.Defaults(c.own)}, c.highest
		before := show(w.own.Target())
		run(t, w, func(t *testing.T, do func(features.Step, features.Request, string)) {
			do(features.Check, c.r, "")
			w.expect(t, before, false)
			do(features.Begin, c.r, "")
			w.expect(t, before, before != c.want)
			do(features.Follow, c.r, "")
			w.expect(t, c.want, false)
			if err := w.own.Levels.Check(w.own.Version); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestRefusals(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*world)
		r     features.Request
		want  string
	}{
		"own loss":        {func(w *world) { w.isLossy = true }, request(mdv + "-21"), `It crosses 4.0-IV0, .* In kcoord: .*topicId.*\(billing\)\. For a table .* kcoord downgrade status\. To downgrade anyway, add --unsafe`},
		"incompatible":    {func(*world) {}, request(mdv + "-27"), `It crosses 4.2-IV0, 4.2-IV1, which are not backward compatible \(KIP-915\)\. Nothing would be lost.* --unsafe`},
		"not checked":     {func(w *world) { w.isSlow = true }, request(mdv + "-27"), `compatible \(KIP-915\)\. kcoord cannot check`},
		"idle producers":  {func(w *world) { w.unknownIDs = []string{"idle"} }, request(tv + "-0"), `In kcoord: .* may use transaction version 2 \(idle\)`},
		"many producers":  {func(w *world) { w.unknownIDs = slices.Repeat([]string{strings.Repeat("x", 70)}, 500) }, request(tv + "-0"), `^.{200,360}$`},
		"own producers":   {func(w *world) { w.hasVersion2 = true }, request(tv + "-0"), `In kcoord: the producers of 2 transactional ids .*\(payments, refunds\)\. For unused ids, run kcoord txns retire PATTERN\. For a table`},
		"brokers' loss":   {func(w *world) { w.obstacles = []string{"a", "b"} }, request(tv + "-0"), `At the brokers: a; b\. To downgrade anyway`},
		"brokers' groups": {func(w *world) { w.obstacles, w.levels["share.version"] = []string{"a"}, 1 }, request("share.version-0"), `At the brokers: a\.`},
		"slow brokers":    {func(w *world) { w.isSlow = true }, request(tv + "-0"), `longer than the client waits.*kcoord downgrade --source BROKER --to 3.9-IV0`},
		"no brokers":      {func(w *world) { w.levels = nil }, request(mdv + "-30"), `no broker.*kcoord downgrade --source BROKER --to 4.3-IV0`},
		"unknown version": {func(w *world) { w.levels[mdv] = 40 }, request(mdv + "-39"), `does not know level 40 of metadata.version`},
		"unknown level":   {func(w *world) { w.levels[tv] = 3 }, request(tv + "-2"), `does not know level 3 of transaction.version`},
		"unknown feature": {func(w *world) { w.levels["other.version"] = 1 }, request("other.version-0"), `does not know level 1 of other.version`},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld()
			c.fault(w)
			run(t, w, func(t *testing.T, do func(features.Step, features.Request, string)) {
				do(features.Check, c.r, c.want)
				do(features.Begin, c.r, c.want)
				w.expect(t, "4.4-IV2/2/1", false)
				do(features.Begin, unsafe(c.r), "")
				do(features.Follow, unsafe(c.r), "")
			})
		})
	}
}

func TestOwnVersionDiffersFromCluster(t *testing.T) {
	older := newWorld()
	older.own = upgrade.Finalized{Version: mv.V3_9_IV0}
	run(t, older, func(_ *testing.T, do func(features.Step, features.Request, string)) {
		do(features.Begin, request(mdv+"-27"), "It crosses 4.2-IV0, 4.2-IV1, ")
	})

	newer, r := newWorld(), request(mdv+"-19", tv+"-1")
	newer.levels[mdv] = 21
	run(t, newer, func(t *testing.T, do func(features.Step, features.Request, string)) {
		do(features.Begin, r, "")
		do(features.Follow, r, "")
		newer.expect(t, "4.4-IV2/1/1", false)

		// Records that keep their version lose nothing. But they would with the --unsafe that a refusal offers.
		newer.set(func() { newer.isLossy = true })
		do(features.Check, request(mdv+"-19"), "")
		newer.obstacles = []string{"a"}
		do(features.Check, request(mdv+"-19"), `In kcoord: .*billing.* At the brokers: a`)
	})
}

func TestBrokersAreReadOnlyForTheirDowngrades(t *testing.T) {
	w := newWorld()
	w.levels = map[string]int16{mdv: 21, gv: 1}
	run(t, w, func(_ *testing.T, do func(features.Step, features.Request, string)) {
		do(features.Check, request(mdv+"+33"), "")
		do(features.Check, request(tv+"-0"), "")
		do(features.Check, request(mdv+"-19", tv+"+2"), "")
	})
	if got := fmt.Sprint(w.asked); got != "[3.9-IV0/0/1 to 3.7-IV4/0/1]" {
		t.Error(got)
	}
}

func TestLostSteps(t *testing.T) {
	r, other := unsafe(request(tv+"-0")), request(mdv+"+33")
	for name, test := range map[string]func(*testing.T, *world, func(features.Step, features.Request, string)){
		"the cluster refuses": func(t *testing.T, w *world, do func(features.Step, features.Request, string)) {
			do(features.Cancel, other, "")
			w.expect(t, "4.4-IV2/2/1", true)
			do(features.Cancel, r, "")
			w.expect(t, "4.4-IV2/2/1", false)
		},
		"the request arrives late": func(t *testing.T, w *world, do func(features.Step, features.Request, string)) {
			do(features.Begin, other, "does not know yet whether the cluster has accepted transaction.version=0")
			do(features.Begin, r, "")
			w.set(func() { w.levels[tv] = 0 })
			do(features.Begin, other, "")
			w.expect(t, "4.4-IV2/0/1", false)
		},
		"the request never arrives": func(t *testing.T, w *world, _ func(features.Step, features.Request, string)) {
			time.Sleep(maxPending + time.Second)
			w.expect(t, "4.4-IV2/2/1", false)
		},
		"the brokers are down for long": func(t *testing.T, w *world, _ func(features.Step, features.Request, string)) {
			w.set(func() { w.levels = nil })
			time.Sleep(10 * maxPending)
			w.set(func() { w.levels = map[string]int16{mdv: 33} })
			time.Sleep(time.Second)
			w.expect(t, "4.4-IV2/0/1", false)
		},
		"the leader is deposed": func(t *testing.T, w *world, do func(features.Step, features.Request, string)) {
			w.set(func() { w.levels[tv], w.failure = 0, errors.New("deposed") })
			do(features.Follow, r, "error: deposed")
			w.set(func() { w.failure = nil })
			time.Sleep(time.Second)
			w.expect(t, "4.4-IV2/0/1", false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld()
			w.isLossy = true
			run(t, w, func(t *testing.T, do func(features.Step, features.Request, string)) {
				do(features.Begin, r, "")
				test(t, w, do)
			})
		})
	}
}

func TestSafeDowngradeLosesNoLateRecord(t *testing.T) {
	w, r := newWorld(), request(gv+"-0")
	run(t, w, func(t *testing.T, do func(features.Step, features.Request, string)) {
		do(features.Begin, r, "")
		w.set(func() { w.isLossy = true })
		do(features.Follow, r, `The cluster has accepted group.version=0, but kcoord's own records have not followed: .*billing`)
		w.expect(t, "4.4-IV2/2/1", false)
	})
}

func TestChangesWaitForARewrite(t *testing.T) {
	w := newWorld()
	w.isRewriting = true
	run(t, w, func(_ *testing.T, do func(features.Step, features.Request, string)) {
		do(features.Begin, request(mdv+"+33"), "")
		do(features.Begin, request(tv+"-1"), "still rewriting")
		time.AfterFunc(5*time.Second, func() { w.set(func() { w.isRewriting = false }) })
		do(features.Begin, request(tv+"-1"), "")
	})
}

func TestOnlyALostLeaderIsRetried(t *testing.T) {
	for failure, want := range map[error]string{storage.ErrDeposed: "^error: ", storage.ErrCorrupt: "^Nothing was changed, .*" + storage.ErrCorrupt.Error()} {
		w := newWorld()
		w.failure = failure
		run(t, w, func(_ *testing.T, do func(features.Step, features.Request, string)) {
			do(features.Begin, request(tv+"-1"), want)
		})
	}
}

func TestRefusalNamesAQuota(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if got := explainUnread(ended, errors.Join(topiclog.ErrThrottled, ended.Err())); !strings.Contains(got, "consumer_byte_rate") {
		t.Error(got)
	}
}
