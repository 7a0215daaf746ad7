//go:build kafka && full

package survival

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/apps"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// waitingLibraries have the form LIBRARY/PROTOCOL.
var waitingLibraries = []string{
	"java/classic", "java/consumer", "librdkafka-1.9/classic", "librdkafka/classic", "librdkafka/cooperative", "librdkafka/consumer",
	"franz-go/classic", "franz-go/consumer", "sarama/classic", "kafkajs/classic", "aiokafka/classic",
}

// needBrokersToStart exit if they start during an outage, also with Kafka alone.
var needBrokersToStart = []string{"sarama/classic", "kafkajs/classic", "aiokafka/classic"}

const (
	// Each group starts at firstOffset. A consumer that takes an error for a missing offset reads offset 0.
	firstOffset, firstEnd = 10, 20

	brokerOutage = 2 * time.Minute
	// cureDelay exceeds the sessions of all libraries, and Java's default.api.timeout.ms.
	cureDelay = 70 * time.Second
	// resumeLimit is how long all consumers together may take to read their records after a wait.
	resumeLimit = 2 * time.Minute
)

// waiter is a consumer group of one library.
type waiter struct {
	library, situation string
	app                apps.App
	at                 *rig.Cluster // its coordinator
	members, killed    []*rig.Process
}

// waits is a broker with an input topic, and with consumers.
type waits struct {
	t       *testing.T
	broker  *rig.Broker
	kcoord  *rig.Cluster
	end     int64 // of each partition
	waiters []*waiter
}

func startWaits(t *testing.T, layout rig.Layout) *waits {
	site := rig.StartSite(layout, rig.NewBrokers(t, 1, rig.Settings{"offsets.topic.num.partitions": "1"}), nil)
	site.CreateTopic(t, inputTopic, partitions)
	w := &waits{t: t, broker: site.Broker(), kcoord: site.Kcoord}
	rig.Retry(t, "the offsets topic", func() error {
		resp, err := rig.Ask[*kmsg.FindCoordinatorResponse](w.broker.Direct, &kmsg.FindCoordinatorRequest{CoordinatorKey: "any"})
		return cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
	})
	w.write(firstEnd)
	return w
}

func (w *waits) write(count int64) {
	var records []*kgo.Record
	for i := range count * partitions {
		records = append(records, &kgo.Record{Topic: inputTopic, Partition: int32(i % partitions), Value: []byte("x")})
	}
	client := w.broker.Direct.Franz(w.t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	rig.Check(w.t, client.ProduceSync(w.t.Context(), records...).FirstErr())
	w.end += count
}

// add creates a group at firstOffset for each library. It installs the libraries, and starts no member.
func (w *waits) add(situation string, at *rig.Cluster, bootstrap ...string) (added []*waiter) {
	for _, library := range waitingLibraries {
		a := apps.App{Name: strings.NewReplacer("/", "-", " ", "-", ",", "").Replace(situation + "/" + library), Bootstrap: bootstrap, Input: inputTopic}
		a.Library, a.Kind, _ = strings.Cut(library, "/")
		if a.Kind == "cooperative" {
			a.Kind, a.Settings = "classic", rig.Settings{"consumer.partition.assignment.strategy": "cooperative-sticky"}
		}
		a.Command(w.t)
		commitAll(at, a.Name, firstOffset)
		added = append(added, &waiter{library: library, situation: situation, app: a, at: at})
	}
	w.waiters = append(w.waiters, added...)
	return added
}

func commitAll(at *rig.Cluster, group string, offset int64) {
	at.Do("a commit of "+group, func(leader *rig.Node) error {
		resp, err := rig.Ask[*kmsg.OffsetCommitResponse](leader.Address, rawclient.CommitRequest(group, "", -1, inputTopic, 0, partitions, offset, nil))
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
}

// refuse lets kcoord refuse a stray producer's commit for each group. Plain commits wrote the offsets, so consumers then wait.
func (w *waits) refuse(waiters []*waiter) {
	for _, c := range waiters {
		producer := w.kcoord.NewProducer(c.app.Name, rig.V1)
		w.kcoord.Do("the refusal of "+c.app.Name, func(leader *rig.Node) error {
			err := producer.SendOffsetOnce(leader.Address, rig.Member{Group: c.app.Name}, inputTopic, firstEnd-1)
			if code, ok := errors.AsType[*kerr.Error](err); ok && !code.Retriable && !errors.Is(code, kerr.ConcurrentTransactions) {
				return nil
			}
			return cmp.Or(err, errors.New("the offset was accepted"))
		})
		producer.Abort()
	}
}

func (w *waits) cure(waiters []*waiter) {
	for _, c := range waiters {
		if read := c.offsets(); len(read) > 0 {
			w.t.Errorf("%s has read %v before the cure", c.app.Name, read)
		}
		w.kcoord.Admin("groups", "cure", c.app.Name, "--keep", "--yes")
	}
}

// start adds a member to each group.
func (w *waits) start(waiters []*waiter) {
	for _, c := range waiters {
		c.members = append(c.members, rig.Background(w.t, c.app.Name, c.app.Command(w.t)))
	}
}

// awaitMembers waits until each group has all its members.
func (w *waits) awaitMembers(waiters []*waiter) {
	for _, c := range waiters {
		c.at.Do("the members of "+c.app.Name, func(leader *rig.Node) error {
			classic, err := rig.Ask[*kmsg.DescribeGroupsResponse](leader.Address, &kmsg.DescribeGroupsRequest{Groups: []string{c.app.Name}})
			consumer, consumerErr := rig.Ask[*kmsg.ConsumerGroupDescribeResponse](leader.Address, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{c.app.Name}})
			if err = cmp.Or(err, consumerErr); err == nil && len(classic.Groups[0].Members)+len(consumer.Groups[0].Members) < len(c.members) {
				err = errors.New("some are missing")
			}
			return err
		})
	}
}

// offsets returns the sorted and distinct offsets that the members have read, by partition.
func (c *waiter) offsets() map[int][]int64 {
	read := map[int][]int64{}
	for _, m := range slices.Concat(c.members, c.killed) {
		for line := range strings.Lines(m.Log()) {
			var p int
			var offset int64
			if scan(line, "read %d %d\n", &p, &offset) {
				read[p] = append(read[p], offset)
			}
		}
	}
	for p, offsets := range read {
		read[p] = slices.Compact(slices.Sorted(slices.Values(offsets)))
	}
	return read
}

// fate is survived if the group has read exactly the offsets from firstOffset to the end.
func (c *waiter) fate(end int64) fate {
	read, complete := c.offsets(), 0
	for p, offsets := range read {
		if first, last := offsets[0], offsets[len(offsets)-1]; first != firstOffset || int(last-first) >= len(offsets) {
			return fate(fmt.Sprintf("read %v in partition %d", offsets, p))
		} else if last == end-1 {
			complete++
		}
	}
	switch {
	case slices.ContainsFunc(c.members, func(m *rig.Process) bool { return !m.Runs() }):
		return exited
	case complete < partitions:
		return hung
	}
	return survived
}

func (w *waits) awaitRecords(waiters []*waiter) {
	isBehind := func(c *waiter) bool { return c.fate(w.end) == hung }
	for began := time.Now(); slices.ContainsFunc(waiters, isBehind) && time.Since(began) < resumeLimit; {
		time.Sleep(250 * time.Millisecond)
	}
}

// awaitEachMember writes records until all members have read one. Otherwise a member could hang unnoticed beside another.
func (w *waits) awaitEachMember(waiters []*waiter) {
	began := time.Now()
	for _, c := range waiters {
		for i, m := range c.members {
			for !strings.Contains("\n"+m.Log(), "\nread ") {
				if time.Since(began) > resumeLimit {
					w.t.Errorf("member %d of %s has read nothing", i+1, c.app.Name)
					break
				}
				w.write(1)
				time.Sleep(time.Second)
			}
		}
	}
}

// check logs the table of results, and fails if one differs from the wanted one.
func (w *waits) check(want func(*waiter) fate) {
	w.awaitRecords(w.waiters)
	rows := make([]string, 1+len(waitingLibraries))
	copy(rows[1:], waitingLibraries)
	for i, c := range w.waiters {
		if i%len(waitingLibraries) == 0 {
			rows[0] += "\t" + c.situation
		}
		got, errorLines := c.fate(w.end), 0
		for _, m := range c.members {
			errorLines += strings.Count("\n"+m.Log(), "\nerror:")
		}
		rows[1+i%len(waitingLibraries)] += fmt.Sprintf("\t%s, %d errors", got, errorLines)
		if got != want(c) {
			w.t.Errorf("%s: %s, want %s", c.app.Name, got, want(c))
		}
	}
	var table strings.Builder
	aligned := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprintln(aligned, strings.Join(rows, "\n"))
	rig.Check(w.t, aligned.Flush())
	w.t.Logf("\n%s", &table)
}

// TestWaitForCure also changes the coordinator and the assignment while the consumers wait.
func TestWaitForCure(t *testing.T) {
	w := startWaits(t, rig.Gateways)
	refused := w.add("refused", w.kcoord, w.kcoord.Seeds()...)
	w.refuse(refused)
	w.start(refused)
	w.awaitMembers(refused)
	time.Sleep(cureDelay)
	w.kcoord.TransferTo(w.kcoord.Others(w.kcoord.Leader())[0])
	w.start(refused)
	w.awaitMembers(refused)
	time.Sleep(cureDelay / 3) // the first members give up partitions
	w.cure(refused)
	w.awaitEachMember(refused)
	w.check(func(*waiter) fate { return survived })
}

// TestWaitForBrokers stops the only broker. The consumers of the control talk to it directly. Each running group loses one of
// its two members. Only kcoord can then rebalance during the outage, so that the other member asks for offsets.
func TestWaitForBrokers(t *testing.T) {
	w := startWaits(t, rig.Gateway)
	alone, direct, seeds := rig.WithoutKcoord(w.broker), w.broker.Client.Advertised, w.kcoord.Seeds()
	running := append(w.add("running, Kafka", alone, direct), w.add("running, kcoord", w.kcoord, seeds...)...)
	starting := append(w.add("starting, Kafka", alone, direct), w.add("starting, kcoord", w.kcoord, seeds...)...)
	refused := w.add("refused, kcoord", w.kcoord, seeds...)
	w.refuse(refused)
	w.start(running)
	w.start(running)
	w.awaitMembers(running)
	w.awaitRecords(running)
	w.start(refused)
	w.awaitMembers(refused)

	w.broker.Stop()
	for _, c := range running {
		c.members[1].Kill()
		c.members, c.killed = c.members[:1], c.members[1:]
	}
	w.start(starting)
	time.Sleep(brokerOutage)
	w.broker.Start()

	w.write(firstEnd)
	w.cure(refused)
	w.check(func(c *waiter) fate {
		if slices.Contains(starting, c) && slices.Contains(needBrokersToStart, c.library) {
			return exited
		}
		return survived
	})
}
