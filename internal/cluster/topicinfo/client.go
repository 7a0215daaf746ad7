package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/lags"
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/lag"
	"github.com/kcoord/kcoord/internal/lag/timeline"
)

// Broker asks the brokers for what only they know: which partitions exist, where their logs start and end, and which
// transactions are open in them.
type Broker struct {
	// SkipAges turns off the lag in seconds, and the reads of records for it. Set it before the first use.
	SkipAges bool

	raw     *kgo.Client
	client  *kadm.Client
	timeout time.Duration // limits each call of a method

	sharedRanges sharedRequest[lag.Ranges]
	sharedTopics sharedRequest[kadm.TopicDetails]

	// A broker answers the requests of a connection in order, so slow searches have their own client.
	searches *kgo.Client
	// Each kind of caller has a Finder of its own, because a Finder keeps only the answers that its latest query needs.
	allAges  *timeline.Finder // for all groups at once
	someAges *timeline.Finder // for the partitions of single groups
	pastAges *timeline.Finder // for charts
}

const brokerTimeout = 5 * time.Second

// NewBroker returns a Broker. The options say how to reach the brokers and how to log in.
func NewBroker(options ...kgo.Opt) (*Broker, error) {
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.ClientID("kcoord-admin"), kgo.RequestRetries(2), kgo.RetryTimeout(brokerTimeout),
		kgo.MetadataMinAge(100 * time.Millisecond), // operators ask for topics that they have just created
		kgo.AlwaysRetryEOF(),                       // a sidecar without its broker closes new connections, and another broker can answer
	}, options...)...)
	if err != nil {
		return nil, fmt.Errorf("admin: a client for the broker: %w", err)
	}
	searches, err := kgo.NewClient(client.Opts()...)
	if err != nil {
		client.Close()
		return nil, fmt.Errorf("admin: a client for the broker: %w", err)
	}
	b := &Broker{raw: client, client: kadm.NewClient(client), searches: searches, timeout: brokerTimeout}
	finder := func(precision float64) *timeline.Finder {
		return &timeline.Finder{Brokers: lags.LogTimes{Client: searches, Metadata: b.metadata}, Precision: precision}
	}
	b.allAges, b.someAges, b.pastAges = finder(0.05), finder(0.005), finder(0.2)
	return b, nil
}

// Close closes the connections, which ends the searches in the background.
func (b *Broker) Close() {
	b.searches.Close()
	b.client.Close()
}

// offsetsAt returns the offset of the first record at or after a time, for each partition. If there is no such record,
// it returns the end of the partition.
func (b *Broker) offsetsAt(ctx context.Context, millis int64, topics []string) (kadm.ListedOffsets, error) {
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	found, err := b.client.ListOffsetsAfterMilli(ctx, millis, topics...)
	return found, brokerError(err)
}

// stableOffsets returns the offset up to which read_committed consumers can read, for each partition. That is the start
// of the first open transaction. If none is open, it is the end of the partition.
func (b *Broker) stableOffsets(ctx context.Context, topics []string) (kadm.ListedOffsets, error) {
	if len(topics) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	found, err := b.client.ListCommittedOffsets(ctx, topics...)
	return found, brokerError(err)
}

// topics describes the topics with these names, including partitions without a leader. A topic that does not exist has
// an error and no partitions.
func (b *Broker) topics(ctx context.Context, names []string) (kadm.TopicDetails, error) {
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	found, err := b.client.ListTopicsWithInternal(ctx, names...)
	return found, brokerError(err)
}

// currentTopics is like topics, but does not trust the client's cache.
func (b *Broker) currentTopics(ctx context.Context, names []string) (kadm.TopicDetails, error) {
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	if _, err := b.raw.RequestCachedMetadata(ctx, req, time.Nanosecond); err != nil {
		return nil, brokerError(err)
	}
	return b.topics(ctx, names)
}

// checkPartition returns an error if a partition does not exist, or if the broker could not describe its topic.
func checkPartition(topics kadm.TopicDetails, p entity.TopicPartition) error {
	topic := topics[p.Topic]
	switch _, ok := topic.Partitions[p.Number]; {
	case topic.Err != nil && topic.Err != kerr.UnknownTopicOrPartition: //nolint:errorlint // kadm does not wrap it
		return status.Errorf(codes.Unavailable, "%s: %v", p.Topic, topic.Err)
	case !ok:
		return status.Errorf(codes.NotFound, "the broker has no partition %s-%d", p.Topic, p.Number)
	}
	return nil
}

// checkTopics returns an error if some of the topics or partitions do not exist.
func (b *Broker) checkTopics(ctx context.Context, wanted []*adminpb.TopicPartitions) error {
	if len(wanted) == 0 {
		return nil
	}
	var names []string
	for _, t := range wanted {
		names = append(names, t.GetTopic())
	}
	topics, err := b.topics(ctx, names)
	if err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	for _, t := range wanted {
		partitions := topics[t.GetTopic()].Partitions
		if len(partitions) == 0 {
			return status.Errorf(codes.NotFound, "the broker has no topic %q", t.GetTopic())
		}
		for _, p := range t.GetPartitions() {
			if _, ok := partitions[p]; !ok {
				return status.Errorf(codes.NotFound, "the broker has no partition %s-%d", t.GetTopic(), p)
			}
		}
	}
	return nil
}

// openTxn identifies a transaction that is open in a partition.
type openTxn struct {
	entity.TopicPartition
	producer int64
	start    int64 // first offset of the transaction
}

// openTxns returns the transactions that are open in the wanted partitions. If the argument wanted is empty, it
// searches all partitions. It also returns the partitions that could not be searched, with the reason.
func (b *Broker) openTxns(ctx context.Context, wanted []*adminpb.TopicPartitions) (map[openTxn]kadm.DescribedProducer, []string, error) {
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	set := kadm.TopicsSet{}
	for _, t := range wanted {
		set.Add(t.GetTopic(), t.GetPartitions()...)
	}
	described, err := b.client.DescribeProducers(ctx, set)
	if err = brokerError(err); err != nil && len(described) == 0 {
		return nil, nil, err
	}
	open, failed := map[openTxn]kadm.DescribedProducer{}, []string(nil)
	if err != nil { // some brokers did not answer
		failed = append(failed, err.Error())
	}
	for _, p := range described.SortedPartitions() {
		if p.Err != nil {
			failed = append(failed, fmt.Sprintf("%s-%d: %v", p.Topic, p.Partition, p.Err))
		}
		for _, d := range p.ActiveProducers {
			if d.CurrentTxnStartOffset >= 0 {
				open[openTxn{entity.PartitionOf(p.Topic, p.Partition), d.ProducerID, d.CurrentTxnStartOffset}] = d
			}
		}
	}
	return open, failed, nil
}

// writeMarker writes a marker to the partition of a hanging transaction. It sends only one request, because a repeated
// marker could arrive late.
func (b *Broker) writeMarker(ctx context.Context, h *adminpb.HangingTransaction, commit bool) (mayArrive bool, err error) {
	once, err := kadm.NewOptClient(append(slices.Clone(b.raw.Opts()), kgo.RequestRetries(0))...)
	if err != nil {
		return false, err
	}
	defer once.Close()
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	set := kadm.TopicsSet{}
	set.Add(h.GetTopic(), h.GetPartition())
	written, err := once.WriteTxnMarkers(ctx, kadm.TxnMarkers{
		ProducerID: h.GetProducerId(), ProducerEpoch: int16(h.GetProducerEpoch()), Commit: commit, Topics: set,
		CoordinatorEpoch: max(h.GetCoordinatorEpoch(), 0), // -1 would say that the partition has never had a marker
	})
	if err = brokerError(err); err != nil {
		return true, err
	}
	p, ok := written[h.GetProducerId()].Topics[h.GetTopic()].Partitions[h.GetPartition()]
	if !ok {
		return false, errors.New("the broker's response does not mention the marker")
	}
	return false, p.Err
}

// brokerError explains why a whole request failed. The errors of single partitions are in the response.
func brokerError(err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return errors.New("the broker does not answer")
	}
	if _, is := errors.AsType[*kgo.ErrFirstReadEOF](err); is { // its text blames TLS
		return errors.New("the broker closes new connections: check that it runs, and then run kcoord check")
	}
	if some, is := errors.AsType[*kadm.ShardErrors](err); is && !some.AllFailed && len(some.Errs) > 0 {
		return fmt.Errorf("the request failed for some partitions: %w", some.Errs[0].Err)
	}
	return fmt.Errorf("the request to the broker failed: %w", err)
}
