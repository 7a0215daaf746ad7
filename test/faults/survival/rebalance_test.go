//go:build kafka

package survival

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/apps"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// The scripts testdata/*_admin.* use the same numbers and names.
const (
	sharedPartitions  = 4
	firstRecords      = 1000 // two members read them
	moreRecords       = 100  // a third member reads them
	transactionsTopic = "transactions"
)

func TestRebalanceWithGateway(t *testing.T) {
	s := rig.StartSite(rig.Gateway, rig.StartBrokers(t, 2, nil), nil)
	testRebalances(t, s.Broker(), s.Node().Address)
}

// testRebalances runs all libraries at once, because they mostly wait. t.Parallel would run only one for each core.
func testRebalances(t *testing.T, broker *rig.Broker, kcoord rig.Address) {
	broker.CreateTopic(transactionsTopic, sharedPartitions, 1)
	var running sync.WaitGroup
	for _, name := range []string{
		"librdkafka.classic", "librdkafka.consumer", "franz-go.classic", "franz-go.consumer", "sarama.classic", "aiokafka.classic", "kafkajs.classic",
	} {
		running.Go(func() {
			t.Run(name, func(t *testing.T) {
				client := kcoord.Franz(t, kgo.ProducerBatchCompression(kgo.NoCompression())) // aiokafka and kafkajs lack snappy
				g := &group{App: describeApp(name, []string{string(kcoord)}), t: t, client: client}
				g.Input = name
				g.testRebalance()
			})
		})
	}
	running.Wait()
}

// group is a group of plain consumers. Its topic has the same name.
type group struct {
	apps.App
	t      *testing.T
	client *kgo.Client
}

func (g *group) testRebalance() {
	g.createTopic()
	leave := g.join(2)
	g.produce(firstRecords)
	leave(0, firstRecords)

	if sum := g.useAdmin(); sum != firstRecords {
		g.t.Errorf("the library adds the offsets up to %d, want %d", sum, firstRecords)
	}

	leave = g.join(1)
	leave(firstRecords, firstRecords+moreRecords)
	rig.Protocol(g.Kind).AwaitGroup(g.t, g.client, g.Name)
}

// join starts members, and waits until they have equal shares. leave waits for their commits and stops them. They must have
// read exactly the records with the numbers from first to end-1.
func (g *group) join(members int) (leave func(first, end int)) {
	var stops []func() (log string)
	for range members {
		stops = append(stops, g.startMember())
	}
	share := sharedPartitions / members
	rig.Await(g.t, "equal shares", func() bool { return slices.Equal(g.shares(), slices.Repeat([]int{share}, members)) })
	return func(first, end int) {
		rig.AwaitOffsets(g.t, g.client, g.Name, int64(end))
		for _, stop := range stops {
			g.checkLog(stop(), share, first/sharedPartitions, end/sharedPartitions)
		}
	}
}

func (g *group) startMember() (stop func() (log string)) {
	cmd := g.Command(g.t)
	p := rig.Background(g.t, "a member", cmd)
	return func() string {
		rig.Check(g.t, p.Signal(syscall.SIGTERM))
		rig.Await(g.t, "a member to leave", func() bool { return !p.Runs() })
		if !cmd.ProcessState.Success() {
			g.t.Errorf("a member ended with %s", cmd.ProcessState)
		}
		return p.Log()
	}
}

// shares returns each member's number of partitions. It returns none after an error.
func (g *group) shares() (shares []int) {
	admin := kadm.NewClient(g.client)
	if rig.Protocol(g.Kind) == rig.Consumer {
		groups, _ := admin.DescribeConsumerGroups(g.t.Context(), g.Name)
		for _, m := range groups[g.Name].Members {
			shares = append(shares, len(m.Assignment[g.Input]))
		}
		return shares
	}
	groups, _ := admin.DescribeGroups(g.t.Context(), g.Name)
	for _, m := range groups[g.Name].Members {
		if assigned, ok := m.Assigned.AsConsumer(); ok && len(assigned.Topics) == 1 {
			shares = append(shares, len(assigned.Topics[0].Partitions))
		}
	}
	return shares
}

// checkLog expects that a member has read the offsets from first to end-1 in its share of the partitions, without an error.
func (g *group) checkLog(log string, share, first, end int) {
	read := map[int][]int{}
	for line := range strings.Lines(log) {
		var partition, offset int
		if scan(line, "read %d %d", &partition, &offset) {
			read[partition] = append(read[partition], offset)
		}
		// kafkajs also reports the errors that it retries, such as a connection that needs more than 1 s.
		if strings.HasPrefix(line, "error:") && g.Library != "kafkajs" {
			g.t.Error(line)
		}
	}
	if len(read) != share {
		g.t.Errorf("a member has read %d partitions, want %d", len(read), share)
	}
	for partition, offsets := range read {
		if offsets[0] != first || len(offsets) != end-first {
			g.t.Errorf("a member has read %v in partition %d, want %d to %d", offsets, partition, first, end-1)
		}
	}
}

func (g *group) produce(count int) {
	var records []*kgo.Record
	for i := range int32(count) {
		records = append(records, &kgo.Record{Topic: g.Input, Partition: i % sharedPartitions, Value: []byte("x")})
	}
	rig.Check(g.t, g.client.ProduceSync(g.t.Context(), records...).FirstErr())
}

// createTopic uses the library's admin client.
func (g *group) createTopic() {
	switch g.Library {
	case "franz-go":
		_, err := kadm.NewClient(g.client).CreateTopic(g.t.Context(), sharedPartitions, 1, nil, g.Input)
		rig.Check(g.t, err)
	case "sarama":
		admin, err := sarama.NewClusterAdmin(g.Bootstrap, saramaConfig())
		rig.Check(g.t, err)
		defer admin.Close()
		rig.Check(g.t, admin.CreateTopic(g.Input, &sarama.TopicDetail{NumPartitions: sharedPartitions, ReplicationFactor: 1}, false))
	default:
		g.runScript("create")
	}
}

// runScript runs a step of the library's admin script, and returns its output.
func (g *group) runScript(step string) string {
	cmd := apps.Script(g.t, g.Library, "testdata/"+g.Library+"_admin", step, g.Bootstrap[0], g.Name)
	script := rig.Background(g.t, "the admin script", cmd)
	rig.Await(g.t, "the admin script to end", func() bool { return !script.Runs() })
	if !cmd.ProcessState.Success() {
		g.t.Fatalf("the step %s of the admin script has failed", step)
	}
	return script.Log()
}

// useAdmin runs the library's admin client and its plain producer. They write moreRecords to the input, and return the sum of
// the group's offsets. The scripts also check that the group is listed once.
func (g *group) useAdmin() (sum int64) {
	switch g.Library {
	case "franz-go":
		return g.useFranzAdmin()
	case "sarama":
		return g.useSaramaAdmin()
	}
	if _, last, _ := strings.Cut(g.runScript("use"), "sum of offsets "); !scan(last, "%d", &sum) {
		g.t.Fatal("the admin script has printed no sum")
	}
	return sum
}

func (g *group) useFranzAdmin() (sum int64) {
	admin := kadm.NewClient(g.client)
	g.produce(moreRecords)
	offsets, err := admin.FetchOffsets(g.t.Context(), g.Name)
	rig.Check(g.t, err)
	offsets.Each(func(o kadm.OffsetResponse) { sum += o.At })
	return sum
}

func saramaConfig() *sarama.Config {
	c := sarama.NewConfig()
	c.Version, c.Producer.Return.Successes, c.Producer.Partitioner = sarama.MaxVersion, true, sarama.NewManualPartitioner
	return c
}

func (g *group) useSaramaAdmin() (sum int64) {
	admin, err := sarama.NewClusterAdmin(g.Bootstrap, saramaConfig())
	rig.Check(g.t, err)
	defer admin.Close()
	producer, err := sarama.NewSyncProducer(g.Bootstrap, saramaConfig())
	rig.Check(g.t, err)
	var records []*sarama.ProducerMessage
	for i := range int32(moreRecords) {
		records = append(records, &sarama.ProducerMessage{Topic: g.Input, Partition: i % sharedPartitions, Value: sarama.StringEncoder("x")})
	}
	rig.Check(g.t, errors.Join(producer.SendMessages(records), producer.Close()))
	offsets, err := admin.ListConsumerGroupOffsets(g.Name, map[string][]int32{g.Input: {0, 1, 2, 3}})
	rig.Check(g.t, err)
	for _, p := range offsets.Blocks[g.Input] {
		sum += p.Offset
	}
	return sum
}
