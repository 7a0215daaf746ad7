//go:build kafka

package survival

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// workload is a site with running applications. The first broker is the only controller, so no operation stops it.
type workload struct {
	t      *testing.T
	random *rand.Rand

	network    *rig.Network // nil on loopback
	executable string       // of the nodes' first start; empty for the current build
	overrides  rig.Settings // for the brokers of any layout

	// A layout sets these fields.
	*rig.Site
	hosts       map[*rig.Broker]rig.Host
	hasSidecars bool
	user        string

	victim      int // the index of the coordinator and of the node that lead between the operations
	direct      *kgo.Client
	apps        []*app
	fed         atomic.Int64 // records in each partition of the input
	stopFeeding func()
}

// layout starts the brokers and kcoord.
type layout func(*workload)

func brokerSettings() rig.Settings {
	return rig.Settings{
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1", "min.insync.replicas": "2",
		"auto.leader.rebalance.enable": "false",
	}
}

// kcoordSettings exempts the applications that name no member in a transaction, as docs/coordinator/clients.md advises.
func kcoordSettings() rig.Settings {
	return rig.Settings{
		"transaction.offset.commit.legacy.groups": "aiokafka.copy=allow,kafkajs.copy=allow,kafka-go.copy=allow",
		"offsets.topic.num.partitions":            "1",
	}
}

func gateways(s *workload) {
	s.prepareGateways(rig.NewBrokers(s.t, 3, brokerSettings()), kcoordSettings())
	s.Start()
}

func (s *workload) prepareGateways(brokers rig.Brokers, settings rig.Settings) {
	s.prepare(rig.NewSite(brokers, rig.Gateways(brokers, settings)))
}

// prepare takes a site that has not started, and gives it its final addresses.
func (s *workload) prepare(site *rig.Site) {
	s.Site = site
	for _, b := range s.Brokers {
		maps.Copy(b.Settings, s.overrides)
	}
	for _, n := range s.nodes() {
		n.Executable = s.executable
	}
	if s.network != nil {
		s.moveToHosts()
	}
}

func (s *workload) nodes() []*rig.Node {
	if s.Kcoord == nil {
		return nil
	}
	return s.Kcoord.Nodes
}

// startWorkload starts the applications whose names match a pattern.
func startWorkload(t *testing.T, start layout, seed uint64, pattern string) *workload {
	s := &workload{t: t, random: rand.New(rand.NewPCG(seed, 0))}
	s.victim = 1 + s.random.IntN(2)
	start(s)
	s.direct = s.Broker().Direct.Franz(t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	s.CreateTopic(t, inputTopic, partitions)
	for _, name := range selectApps(pattern) {
		s.apps = append(s.apps, &app{t: t, name: name})
	}
	for _, a := range s.apps {
		if a.isCopy() {
			s.CreateTopic(t, a.name, partitions)
		}
	}
	rig.Retry(t, "the offsets topic", func() error { return s.admin().FindGroupCoordinators(t.Context(), "any").Error() })
	rig.Retry(t, "the transactions topic", func() error { return s.admin().FindTxnCoordinators(t.Context(), "any").Error() })
	s.prefer(s.victim)
	s.lead(s.victim)
	for _, a := range s.apps {
		a.start(s.Bootstrap(), s.user)
	}
	s.every(50*time.Millisecond, func() {
		for _, a := range s.apps {
			a.parse(time.Now())
		}
	})
	s.stopFeeding = s.every(time.Second, s.feed)
	return s
}

func (s *workload) admin() *kadm.Client { return kadm.NewClient(s.direct) }

// every repeats a function in the background, until the test ends or stop is called.
func (s *workload) every(interval time.Duration, f func()) (stop func()) {
	return rig.InBackground(s.t, func(ctx context.Context) {
		for tick := time.Tick(interval); ctx.Err() == nil; <-tick {
			f()
		}
	})
}

func (s *workload) feed() {
	for p := range int32(partitions) {
		s.direct.Produce(s.t.Context(), &kgo.Record{Topic: inputTopic, Partition: p, Value: []byte("x")}, func(_ *kgo.Record, err error) {
			if err != nil && s.t.Context().Err() == nil {
				s.t.Errorf("writing the input: %v", err)
			}
		})
	}
	s.fed.Add(1)
}

func (s *workload) logf(format string, args ...any) {
	s.t.Helper()
	s.t.Log(time.Now().Format(clock), fmt.Sprintf(format, args...))
}

// awaitApps is the wait between the steps of an operation. It leaves out the application whose pauses do not count.
func (s *workload) awaitApps(limit time.Duration) {
	s.awaitCommits(slices.DeleteFunc(slices.Clone(s.apps), func(a *app) bool { return a.name == failsWithKafka }), limit)
}

// awaitCommits waits for a limited time until the applications have exited or committed new records. It returns their offset.
func (s *workload) awaitCommits(apps []*app, limit time.Duration) (offset int64) {
	offset = s.fed.Load() + 3
	isBehind := func(a *app) bool { return a.process.Runs() && !a.hasReached(offset) }
	for end := time.Now().Add(limit); slices.ContainsFunc(apps, isBehind) && time.Now().Before(end); {
		time.Sleep(100 * time.Millisecond)
	}
	return offset
}

// revive starts the applications that an operation has ended, and waits until all have reached an offset. It also
// reports and restarts an application that exits without an operation.
func (s *workload) revive(offset int64) {
	began, slowest := time.Now(), ""
	rig.Retry(s.t, "all applications to work", func() (err error) {
		for _, a := range s.apps {
			if !a.process.Runs() {
				if !a.isEndReported {
					s.reportEnd(a.name, a.takeResult(0))
				}
				a.start(s.Bootstrap(), s.user)
			}
			if !a.hasReached(offset) {
				slowest = a.name
				err = fmt.Errorf("%s has not reached offset %d", a.name, offset)
			}
		}
		return err
	})
	if waited := time.Since(began); waited > 10*time.Second {
		s.logf("  waited %.0f s for %s", waited.Seconds(), slowest)
	}
}

// reportEnd handles an application that has ended while no operation ran. With kcoord, that fails the test.
func (s *workload) reportEnd(name string, r result) {
	report := s.t.Errorf
	if s.Kcoord == nil || name == failsWithKafka {
		report = s.t.Logf
	}
	report("%s has %s while no operation ran:\n%s", name, r, r.log)
}

// hangLimit is how long an application may need to continue after an operation has ended.
const hangLimit = 50 * time.Second

// run carries out an operation, and returns the results by application.
func (s *workload) run(op operation) map[string]result {
	return s.observe(func() {
		s.logf("%s", op.name)
		op.run(s)
		s.lead(s.victim)
	})
}

// observe returns how each application fares from the start of an action until it has continued afterwards.
func (s *workload) observe(action func()) map[string]result {
	s.revive(s.fed.Load() + 1)
	s.revive(s.fed.Load() + 1) // the first call may have waited for a restart, and left a backlog
	for _, a := range s.apps {
		a.takeResult(0)
	}
	time.Sleep(time.Duration(s.random.IntN(1000)) * time.Millisecond)
	action()
	offset := s.awaitCommits(s.apps, hangLimit)
	results := map[string]result{}
	for _, a := range s.apps {
		results[a.name] = a.takeResult(offset)
		a.isEndReported = results[a.name].fate != survived
		if results[a.name].fate == hung {
			a.killWithStacks()
		}
	}
	return results
}

// checkOutputs lets the applications finish the input, and compares their copies with it.
func (s *workload) checkOutputs() {
	s.revive(s.fed.Load() + 3)
	s.stopFeeding()
	s.revive(s.fed.Load())
	for _, a := range s.apps {
		a.process.Kill()
		if !a.isCopy() {
			continue
		}
		switch err := s.Topic(a.name, partitions).Check(s.t.Context(), slices.Repeat([]int64{s.fed.Load()}, partitions)); {
		case err == nil:
		case s.Kcoord == nil && a.name == failsWithKafka:
			s.t.Logf("%s: %v", a.name, err)
		default:
			s.t.Errorf("%s: %v", a.name, err)
		}
	}
}

// lead makes a node the leader of kcoord's quorum.
func (s *workload) lead(index int) {
	if s.Kcoord == nil {
		return
	}
	if n := s.Kcoord.Nodes[index]; s.Kcoord.Leader() != n {
		s.logf("  transfer to %s", n)
		s.Kcoord.Admin("quorum", "transfer", fmt.Sprint(n.ID))
	}
}

// prefer rotates the replicas of all partitions, and elects the first ones. The coordinator with the index then leads the
// internal topics.
func (s *workload) prefer(index int) {
	rig.Retry(s.t, "a new order of the replicas", func() error {
		resp, err := rig.Ask[*kmsg.MetadataResponse](s.Broker().Direct, &kmsg.MetadataRequest{Version: 4})
		if err != nil {
			return err
		}
		var req kadm.AlterPartitionAssignmentsReq
		var old error
		for _, topic := range resp.Topics {
			brokers := s.Data
			if topic.IsInternal {
				brokers = s.Coordinators
			}
			for _, p := range topic.Partitions {
				var ids []int32
				for i := range brokers {
					ids = append(ids, int32(brokers[(index+int(p.Partition)+i)%len(brokers)].ID))
				}
				if !slices.Equal(ids, p.Replicas) {
					req.Assign(*topic.Topic, p.Partition, ids)
					old = fmt.Errorf("%s-%d has the replicas %v", *topic.Topic, p.Partition, p.Replicas)
				}
			}
		}
		if _, err := s.admin().AlterPartitionAssignments(s.t.Context(), req); err != nil {
			return err
		}
		return old
	})
	s.elect()
}

func (s *workload) elect() {
	s.Brokers.AwaitPreferredLeaders()
	s.logf("  the preferred replicas lead")
}
