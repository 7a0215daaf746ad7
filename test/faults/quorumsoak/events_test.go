//go:build kafka

package quorumsoak

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/lateproxy"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// event is an operation that can interrupt a command.
type event struct {
	// prepare runs before the command, whose target it gets. The strike repairs its damage before it returns.
	prepare   func(o *operations, target string) (strike func())
	weight    int // in random schedules
	losesData bool
}

var events = map[string]event{
	"kill-leader":   {atLeader((*soak).crash), 5, false},
	"stop-leader":   {atLeader((*soak).shutDown), 2, false},
	"pause-leader":  {atLeader((*soak).pause), 2, false},
	"kill-follower": {atFollower((*soak).crash), 1, false},
	"kill-broker":   {atBroker((*operations).crashBroker), 1, false},
	"pause-broker":  {atBroker((*operations).pauseBroker), 2, false},
	"late-request":  {(*operations).lateRequest, 3, false},
	"slow-request":  {(*operations).slowRequest, 3, false},
	"backup":        {func(o *operations, _ string) func() { return func() { o.backup = o.saveBackup() } }, 3, false},
	"restore":       {(*operations).restoreLatest, 3, true},
	"lose-kcoord":   {func(o *operations, _ string) func() { return func() { o.lose(o.voters.Form) } }, 2, true},
}

func atLeader(f fault) func(*operations, string) func() {
	return func(o *operations, _ string) func() {
		leader := o.awaitHealthy()
		return func() { f(o.soak, leader) }
	}
}

func atFollower(f fault) func(*operations, string) func() {
	return func(o *operations, _ string) func() {
		follower := o.voters.Others(o.awaitHealthy())[o.random.IntN(voterCount-1)]
		return func() { f(o.soak, follower) }
	}
}

func atBroker(f func(*operations, *rig.Broker)) func(*operations, string) func() {
	return func(o *operations, _ string) func() {
		return func() {
			f(o, o.fallible[o.random.IntN(len(o.fallible))])
			o.brokers.AwaitPreferredLeaders()
		}
	}
}

// crashBroker also closes the broker's proxy, because clients look for another coordinator only if they cannot connect.
func (o *operations) crashBroker(b *rig.Broker) {
	o.logf("  kill %s", b)
	b.Kill()
	o.proxies[b].Close()
	b.Start()
	o.proxies[b] = lateproxy.StartAt(o.t, o.proxies[b].Addr(), b.Client.Address)
}

// pauseBroker often lasts longer than the broker's session, so that the broker wakes up as a deposed leader.
func (o *operations) pauseBroker(b *rig.Broker) {
	o.logf("  pause %s", b)
	resume := rig.Pause(o.t, b)
	o.sleepBetween(2*time.Second, 7*time.Second)
	resume()
}

// changingKeys are the APIs that change a group or a transaction at the broker.
var changingKeys = []kmsg.Key{
	kmsg.OffsetCommit, kmsg.OffsetDelete, kmsg.DeleteGroups, kmsg.JoinGroup, kmsg.LeaveGroup, kmsg.ConsumerGroupHeartbeat,
	kmsg.InitProducerID, kmsg.AddOffsetsToTxn, kmsg.TxnOffsetCommit, kmsg.EndTxn, kmsg.WriteTxnMarkers,
}

// lateRequest breaks the connection of one of kcoord's own requests, and delivers the request seconds later.
func (o *operations) lateRequest(target string) func() { return o.delay(target, true) }

// slowRequest delays a request of a client that kcoord has passed to the broker.
func (o *operations) slowRequest(target string) func() { return o.delay(target, false) }

// delay hits the next request about the target. Markers count as requests about the workers' group.
func (o *operations) delay(target string, isOwn bool) (strike func()) {
	name, isOfWorkers := []byte(strings.Replace(target, workerIDs, workerPrefix, 1)), target == workerGroup
	d := &lateproxy.Delay{
		Duration: time.Second + time.Duration(o.random.Int64N(int64(4*time.Second))), IsSilent: !isOwn,
		Matches: func(clientID string, body []byte) bool {
			return strings.HasPrefix(clientID, "kcoord") == isOwn &&
				(bytes.Contains(body, name) || isOfWorkers && bytes.Contains(body, []byte(o.workers.output.Name)))
		},
	}
	for _, key := range changingKeys {
		d.Keys = append(d.Keys, key.Int16())
	}
	for _, p := range o.proxies {
		p.Delay(d)
	}
	return func() {
		time.Sleep(time.Second)
		if hasHit := d.Cancel(); !hasHit {
			o.misses++
			return
		}
		o.logf("  %s is delayed by %s", kmsg.NameForKey(d.Key()), d.Duration.Round(time.Millisecond))
		if until := time.Now().Add(d.Duration + time.Second); until.After(o.lateUntil) {
			o.lateUntil = until
		}
	}
}

func (o *operations) awaitLateRequests() { time.Sleep(time.Until(o.lateUntil)) }

// restoreLatest loses kcoord, and restores the latest backup.
func (o *operations) restoreLatest(string) func() {
	if o.backup == "" {
		o.backup = o.saveBackup()
	}
	return func() { o.lose(func() { o.restore(o.backup) }) }
}

// lose destroys the quorum, and replaces it. Then it follows the steps of docs/coordinator/adoption.md and docs/operate/backup.md. The
// consumers keep running, and may repeat the records since the last copy of the mirror.
func (o *operations) lose(replace func()) {
	o.workers.forbid(noError)
	defer o.workers.forbid(o.workers.fatalError)
	for _, g := range o.groups {
		g.NoteLoss(o.offsetsAt(o.direct, g.ID, g.ID))
	}
	copied := o.offsetsAt(o.direct, workerGroup, o.workers.input.Name)
	o.destroy()
	o.workers.stopCopying()
	o.awaitLateRequests() // the next kcoord cannot know of them
	replace()
	o.workers.pause()
	rig.Check(o.t, o.workers.output.AllowRepeat(slices.Min(copied[:])))
	o.workers.launch()
	o.abortHanging()
	o.workers.awaitTransactions()
	o.workers.awaitTransactions()
}

// abortHanging runs the commands of `txns find-hanging`. After a failure it searches again, because the marker may have arrived
// anyway. The same command would then be refused forever.
func (o *operations) abortHanging() {
	rig.Retry(o.t, "the aborts of hanging transactions", func() error {
		for _, command := range o.hangingCommands() {
			if _, err := o.tryOnce(strings.Fields(command)[1:]...); err != nil {
				return err
			}
		}
		return nil
	})
}
