package watcher_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
)

// behindWorld has a broker that sends one batch of __consumer_offsets a second, as if it had a quota. The partition of the group
// "new" has a backlog.
type behindWorld struct {
	*world
	t *testing.T
}

type throttledBroker struct{ *broker }

func (b throttledBroker) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	if req.Key() == kmsg.Fetch.Int16() {
		if err := wait.Sleep(ctx, time.Second); err != nil {
			return nil, err
		}
	}
	return b.broker.Send(ctx, node, req)
}

func newBehindWorld(t *testing.T, backlog time.Duration) behindWorld {
	b := &broker{maxBatches: 1}
	for range backlog / time.Second {
		b.append("new", storage.Txn{}, offsetRecords("busy", map[int32]int64{0: 1}, 0)...)
	}
	w := behindWorld{newWorld(t.Fatalf, b), t}
	w.options.Cluster = func() (cluster.Sender, func()) { return throttledBroker{b}, func() {} }
	w.check(w.start())
	t.Cleanup(w.stop)
	return w
}

func (w behindWorld) ask(q ownership.Question) ownership.Answer {
	q.ID = "new"
	return w.Owners(w.t.Context(), []ownership.Question{q})[0]
}

// join does what a node does when it forwards a JoinGroup, up to the broker's response.
func (w behindWorld) join() {
	w.t.Helper()
	if a := w.ask(ownership.Question{MayCreate: true}); a.Owner != ownership.Broker {
		w.t.Fatalf("the group belongs to %s", a.Owner)
	}
	w.broker.rebalance("new", "member")
}

func (w behindWorld) expect(owner ownership.Owner, isGuarded bool) {
	w.t.Helper()
	if a := w.ask(ownership.Question{}); a.Owner != owner || a.IsGuarded != isGuarded {
		w.t.Errorf("the group belongs to %s, and is guarded: %t; want %s and %t", a.Owner, a.IsGuarded, owner, isGuarded)
	}
}

// refuse sends a transactional commit without a member.
func (w behindWorld) refuse() {
	w.t.Helper()
	w.ask(ownership.Question{MayCreate: true})
	a := w.ask(ownership.Question{Commit: &ownership.Commit{
		By: history.Actor{TransactionalID: "p", Generation: -1}, Version: 3, ProducerID: -1,
		Offsets: []ownership.CommitOffset{{Topic: topic, TopicID: topicID, Offset: 1}},
	}})
	if a.Refusal != kerr.UnknownMemberID.Code {
		w.t.Errorf("the answer is %+v", a)
	}
}

func (w behindWorld) expectUse(name string, isCommit bool, want int16) {
	w.t.Helper()
	use := &ownership.OffsetUse{IsCommit: isCommit, Topics: []ownership.UsedTopic{{Name: name}}}
	if a := w.ask(ownership.Question{Offsets: use}); a.Refusal != want || (a.Owner == ownership.Broker) != (want == 0) {
		w.t.Errorf("%+v gets %+v, want the code %d", use, a, want)
	}
}

func (w behindWorld) expectNoRecord() {
	w.t.Helper()
	if status, err := w.Inspect(w.t.Context(), entity.Name{ID: "new"}); err != nil || len(status.Records) > 0 {
		w.t.Errorf("the group has the records %q: %v", status.Records, err)
	}
}

func TestNewGroupStaysWithTheBrokerWhileTheWatcherIsBehind(t *testing.T) {
	const backlog = 5 * time.Minute
	for name, test := range map[string]func(behindWorld){
		"it stays there, also after a crash and after the watcher has caught up": func(w behindWorld) {
			w.join()
			w.kill()
			w.check(w.start())
			w.expect(ownership.Broker, true)
			time.Sleep(2 * time.Hour)
			w.check(w.sync())
			w.expect(ownership.Broker, true)
		},
		"after a refusal, no consumer's request for that topic is forwarded until the cure": func(w behindWorld) {
			w.join()
			w.refuse()
			w.expectUse(topic, false, kerr.CoordinatorLoadInProgress.Code)
			w.expectUse(topic, true, kerr.UnknownMemberID.Code)
			w.expectUse("other", true, 0)
			w.do(group.EndRefusals{Group: "new", Refusals: 1})
			w.expectUse(topic, false, 0)
			w.refuse()
			w.expectUse(topic, false, kerr.CoordinatorLoadInProgress.Code)
		},
		"a refusal stays although the broker never creates the group": func(w behindWorld) {
			w.expect(ownership.Broker, true)
			w.refuse()
			time.Sleep(backlog / 2)
			w.ask(ownership.Question{Recheck: true})
			w.expectUse(topic, false, kerr.CoordinatorLoadInProgress.Code)
			time.Sleep(2 * time.Hour)
			w.expect(ownership.Kcoord, false)
			if report, err := w.MemberChecks(); err != nil || len(report.Groups) != 1 || report.Groups[0].Denied != 1 || report.Groups[0].Refusals.IsGuarded {
				w.t.Errorf("the report is %+v: %v", report, err)
			}
		},
		"an operator turns the check off": func(w behindWorld) {
			w.join()
			w.do(group.Request(membercheck.Guard{Group: "new"}))
			w.ask(ownership.Question{MayCreate: true})
			w.expect(ownership.Broker, false)
		},
		"a tool that only asks leaves no trace": func(w behindWorld) {
			w.expect(ownership.Broker, true)
			w.expectNoRecord()
			time.Sleep(2 * backlog)
			w.expect(ownership.Kcoord, false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(newBehindWorld(t, backlog)) })
		})
	}
}

func TestGuardOfAnUnusedNameExpiresWhileTheWatcherIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newBehindWorld(t, 70*time.Minute)
		w.ask(ownership.Question{MayCreate: true}) // the broker refuses the request
		time.Sleep(61 * time.Minute)
		w.expectNoRecord()
		w.expect(ownership.Broker, true)
	})
}

func TestNewGroupWaitsForAShortBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		newBehindWorld(t, 2*time.Second).expect(ownership.Kcoord, false)
	})
}

// A broker that is silent for a moment must not decide a group's owner for good.
func TestNewGroupWaitsForASilentBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &broker{}
		b.append("new", storage.Txn{}, offsetRecords("busy", map[int32]int64{0: 1}, 0)...)
		w := behindWorld{newWorld(t.Fatalf, b), t}
		w.options.Cluster = func() (cluster.Sender, func()) { return lateBroker{b, time.Now().Add(7 * time.Second)}, func() {} }
		w.check(w.start())
		t.Cleanup(w.stop)
		w.expect(ownership.Nobody, false)
		w.expect(ownership.Kcoord, false)
	})
}

// lateBroker answers no Fetch before a time.
type lateBroker struct {
	*broker
	from time.Time
}

func (b lateBroker) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	if req.Key() == kmsg.Fetch.Int16() {
		if err := wait.Sleep(ctx, time.Until(b.from)); err != nil {
			return nil, err
		}
	}
	return b.broker.Send(ctx, node, req)
}
