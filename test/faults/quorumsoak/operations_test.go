//go:build kafka

package quorumsoak

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/lateproxy"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

var scheduleFile = flag.String("schedule", "testdata/short.schedule", "file with the steps of TestOperations")

func TestOperations(t *testing.T) { runOperations(t, *seed, gateways, readSchedule(t, *scheduleFile)) }

// operations is a soak in which an operator works on running applications.
type operations struct {
	*soak
	fallible      rig.Brokers                      // the brokers that events hit
	proxies       map[*rig.Broker]*lateproxy.Proxy // between the nodes and each broker
	front, direct *kgo.Client                      // through kcoord, and past it
	groups        []*plainGroup

	strike    func()    // the event of the current step, until it has happened
	backup    string    // the file of the latest backup, or "" if it is outdated
	misses    int       // delays that have hit no request
	lateUntil time.Time // when all delayed requests have arrived
}

func runOperations(t *testing.T, seed uint64, start layout, steps schedule) {
	begun := 0
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("to replay, save these steps, and use -run 'TestOperations$' or -run CoordinatorBrokers, with -seed %d -schedule FILE:\n%s", seed, steps[:begun])
		}
	})
	o := startOperations(t, seed, start)
	for _, s := range steps {
		begun++
		o.logf("step %d: %s", begun, s)
		o.run(s)
	}
	o.moveOut()
	o.logf("%d operations have passed", steps.operationCount()-o.misses)
}

const heartbeat = 500 * time.Millisecond

func operationSettings() (ofBrokers, ofKcoord rig.Settings) {
	return rig.Settings{
		"group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3",
		"min.insync.replicas": "2", "broker.session.timeout.ms": "4000", "broker.heartbeat.interval.ms": "500",
	}.WithHeartbeats(heartbeat), rig.Settings{"group.initial.rebalance.delay.ms": "0"}.WithHeartbeats(heartbeat)
}

// layout starts the brokers with their proxies, and returns the nodes that are not started.
type layout func(t *testing.T, seed uint64) *operations

// gateways is the layout with three brokers behind a quorum of gateways.
func gateways(t *testing.T, seed uint64) *operations {
	ofBrokers, ofKcoord := operationSettings()
	brokers := rig.NewBrokers(t, 3, ofBrokers)
	for _, b := range brokers {
		b.Client.Advertised = freeport.Address()
	}
	// No partition gets a new leader without the controller, which is broker 1.
	o := &operations{soak: newSoak(t, seed, brokers, voterCount, ofKcoord), fallible: brokers[1:], proxies: map[*rig.Broker]*lateproxy.Proxy{}}
	for _, b := range brokers {
		o.proxies[b] = lateproxy.StartAt(t, b.Client.Advertised, b.Client.Address)
	}
	brokers.Start()
	return o
}

func startOperations(t *testing.T, seed uint64, start layout) *operations {
	o := start(t, seed)
	o.awaitService = o.awaitAnyLeader
	o.form(func() []kgo.Opt { return o.voters.FranzOptions() })

	byName := kversion.Stable() // a client that has cached the id of a deleted topic would not see the offsets of its successor
	byName.SetMaxKeyVersion(int16(kmsg.OffsetFetch), 9)
	o.front, o.direct = o.voters.Franz(t, kgo.MaxVersions(byName)), o.brokers[0].Direct.Franz(t, kgo.MaxVersions(byName))
	o.startGroups()
	o.workers.maxOpen = 600 * time.Millisecond
	o.workers.start(600 * time.Millisecond)
	o.workers.forbid(o.workers.fatalError)
	o.settle(step{})
	return o
}

// run carries out a step, and checks the result.
func (o *operations) run(s step) {
	o.workers.mayLoseEpoch.Store(o.isDowngraded && s.event != "")
	if s.event != "" {
		o.strike = events[s.event].prepare(o, s.target)
	}
	if s.command != "" {
		commands[s.command].run(o, s.target)
	}
	o.release()
	o.settle(s)
}

// release lets the step's event happen, unless it has already happened.
func (o *operations) release() {
	if strike := o.strike; strike != nil {
		o.strike = nil
		strike()
	}
}

// tryOnce runs a command on a random node. The step's event interrupts the first command that comes here.
func (o *operations) tryOnce(args ...string) (out string, err error) {
	through := o.nodes[o.random.IntN(len(o.nodes))]
	if o.strike == nil {
		o.logf("  kcoord %s", strings.Join(args, " "))
		out, err = through.Admin(args...)
	} else {
		out, err = o.interrupt(through, args, o.release)
	}
	if err != nil {
		o.logf("  %v", err)
		time.Sleep(250 * time.Millisecond) // callers repeat the command
	}
	return out, err
}

// admin repeats a command until it succeeds, and returns its last output.
func (o *operations) admin(args ...string) (out string) {
	rig.Retry(o.t, "kcoord "+strings.Join(args, " "), func() (err error) {
		out, err = o.tryOnce(args...)
		return err
	})
	return out
}

// awaitAnyLeader asks all nodes at once, because a paused one does not answer. It tries several groups, because the leader
// cannot look up a group at a broker whose sidecar is down.
func (o *operations) awaitAnyLeader() {
	ctx, found := context.WithCancel(o.t.Context())
	defer found()
	for _, p := range o.pools {
		o.running.Go(func() {
			for i := 0; sleep(ctx, 50*time.Millisecond); i++ {
				if _, err := p.fetch(fmt.Sprint("unknown-", i%3), 1); err == nil {
					found()
				}
			}
		})
	}
	rig.Await(o.t, "a leader", func() bool { return ctx.Err() != nil })
}

// settle waits until nothing is pending, and checks all names. The applications that the step may have hit must go on.
func (o *operations) settle(s step) {
	o.awaitHealthy()
	isHit := func(name string) bool { return s.event != "" || s.target == "" || strings.HasPrefix(s.target, name) }
	for _, g := range o.groups {
		if g.isRunning() && isHit(g.ID) {
			g.AwaitProgress()
			g.NoteRecovery()
		}
	}
	if isHit(workerGroup) {
		o.workers.awaitTransactions()
	}
	rig.Retry(o.t, "one owner for each name, and nothing pending", o.checkOwners)
	for _, g := range o.groups {
		o.checkOffsets(g)
	}
	if s.command == "" { // after each step, this would hide the faults that need a lagging mirror
		o.awaitMirror(workerGroup, o.workers.input.Name)
		for _, g := range o.groups {
			o.awaitMirror(g.ID, g.ID)
		}
	}
	if o.t.Failed() {
		o.t.FailNow()
	}
}

// moveOut gives back all names, and stops kcoord. The brokers must then have all offsets.
func (o *operations) moveOut() {
	o.logf("move out")
	o.awaitLateRequests()
	o.settle(step{})
	for _, g := range o.groups {
		g.start()
		o.moveGroup(g.ID, broker)
	}
	for deadline := time.Now().Add(3 * time.Minute); !o.moveIDs(broker); time.Sleep(5 * time.Second) {
		if time.Now().After(deadline) {
			o.t.Fatal("the give-back of the transactional ids is still refused")
		}
	}
	o.settle(step{})
	o.workers.finish(func(group, topic string, _ int, want int64) {
		rig.Await(o.t, "the last offsets of the workers", func() bool {
			offsets := o.offsetsAt(o.direct, group, topic)
			return slices.Min(offsets[:]) == want
		})
	})
	for _, g := range o.groups {
		g.stop()
	}
	if names := o.awaitOwners(); names.count(kcoord) > 0 {
		o.t.Errorf("kcoord still owns names: %v", names)
	}
	if commands := o.hangingCommands(); len(commands) > 0 {
		o.t.Errorf("transactions hang: %q", commands)
	}
	o.kill(o.nodes...)
	for _, g := range o.groups {
		g.CheckStored(o.offsetsAt(o.direct, g.ID, g.ID))
	}
}
