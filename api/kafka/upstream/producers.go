package upstream

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
	"github.com/kcoord/kcoord/coordinator/txn/state"
)

// describedAtOnce is the highest number of partitions in one DescribeProducers request.
const describedAtOnce = 1000

// Survey implements marker.Surveyor.
func (m *Markers) Survey(ctx context.Context, only txn.Topics) (marker.Survey, error) {
	var names []string
	for _, t := range only {
		names = append(names, txn.NameAtBroker(t.Name))
	}
	m.routing.Lock()
	if only == nil {
		m.routes.versionsAt = time.Time{} // send ApiVersions first, so that a broker that hangs fails long before listTimeout
	}
	resp, err := m.metadata(ctx, names)
	m.routing.Unlock()
	if err != nil {
		return marker.Survey{}, err
	}
	if only != nil {
		keepPartitions(resp, only)
	}
	var mu sync.Mutex
	var asking sync.WaitGroup
	s := survey{producers: map[txn.ProducerID][]marker.PartitionState{}}
	for node, requests := range describeRequests(resp) {
		asking.Go(func() {
			for _, req := range requests {
				resp, err := m.describe(ctx, node, req)
				if err != nil {
					m.b.o.Log.Warn().Err(err).Int32("broker", node).Msg("a broker could not be asked what transactional producers have written")
					return
				}
				mu.Lock()
				s.add(req, resp)
				mu.Unlock()
			}
		})
	}
	asking.Wait()
	return s.result(resp), ctx.Err()
}

// keepPartitions removes all partitions from a response except those in the set "only". If a topic's error leaves open whether
// the topic exists, keepPartitions adds that topic's wanted partitions without a leader.
func keepPartitions(resp *kmsg.MetadataResponse, only txn.Topics) {
	for i := range resp.Topics {
		t := &resp.Topics[i]
		listed := t.Partitions
		t.Partitions = nil
		route, _ := routeOf(t)
		for topic, partition := range only.All() {
			if t.Topic == nil || *t.Topic != txn.NameAtBroker(topic) {
				continue
			}
			if at := slices.IndexFunc(listed, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Partition == partition }); at >= 0 {
				t.Partitions = append(t.Partitions, listed[at])
			} else if t.ErrorCode != 0 && !route.Absent {
				t.Partitions = append(t.Partitions, kmsg.MetadataResponseTopicPartition{Partition: partition, Leader: -1})
			}
		}
	}
}

// Producers implements marker.ProducerLister. It runs a Survey, and combines the partitions of each producer into one state.
func (m *Markers) Producers(ctx context.Context) ([]marker.ProducerState, error) {
	s, err := m.Survey(ctx, nil)
	var all []marker.ProducerState
	for id, partitions := range s.Producers {
		sum := marker.ProducerState{Producer: txn.Producer{ID: id, Epoch: state.NoEpoch}}
		for _, p := range partitions {
			sum.Epoch = max(sum.Epoch, p.Epoch)
			if p.Last.After(sum.Last) {
				sum.Last = p.Last
			}
			if p.IsOpen {
				sum.Open = append(sum.Open, txn.Topic{Name: p.Topic, Partitions: []int32{p.Partition}})
			}
		}
		all = append(all, sum)
	}
	return all, err
}

// describeRequests returns the DescribeProducers requests for each leader. Together they ask about all partitions that
// have a leader.
func describeRequests(cluster *kmsg.MetadataResponse) map[int32][]*kmsg.DescribeProducersRequest {
	requests, room := map[int32][]*kmsg.DescribeProducersRequest{}, map[int32]int{}
	for _, t := range cluster.Topics {
		for _, p := range t.Partitions {
			if t.Topic == nil || p.Leader < 0 {
				continue
			}
			if room[p.Leader] == 0 {
				requests[p.Leader], room[p.Leader] = append(requests[p.Leader], kmsg.NewPtrDescribeProducersRequest()), describedAtOnce
			}
			room[p.Leader]--
			req := requests[p.Leader][len(requests[p.Leader])-1]
			if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != *t.Topic {
				req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: *t.Topic})
			}
			last := &req.Topics[len(req.Topics)-1]
			last.Partitions = append(last.Partitions, p.Partition)
		}
	}
	return requests
}

// describe asks one broker for the producers of its partitions. The response is empty if the broker does not have
// DescribeProducers.
func (m *Markers) describe(ctx context.Context, node int32, req *kmsg.DescribeProducersRequest) (*kmsg.DescribeProducersResponse, error) {
	n := m.node(node)
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.l.open(ctx); err != nil {
		return nil, err
	}
	resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
	if !n.describes {
		return resp, nil
	}
	return resp, n.l.ask(ctx, req, resp)
}

// survey collects the responses of the brokers.
type survey struct {
	producers        map[txn.ProducerID][]marker.PartitionState
	answered, hidden []txn.Topic
}

func (s *survey) add(req *kmsg.DescribeProducersRequest, resp *kmsg.DescribeProducersResponse) {
	if len(resp.Topics) == 0 { // a broker before Kafka 2.8
		for _, t := range req.Topics {
			s.hidden = append(s.hidden, txn.Topic{Name: txn.NameInTxn(t.Topic), Partitions: t.Partitions})
		}
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			partition := txn.Topic{Name: txn.NameInTxn(t.Topic), Partitions: []int32{p.Partition}}
			switch err := kerr.ErrorForCode(p.ErrorCode); {
			case err == nil:
				s.answered = append(s.answered, partition)
				s.addProducers(txn.NameInTxn(t.Topic), &p)
			case !kerr.IsRetriable(err):
				s.hidden = append(s.hidden, partition)
			}
		}
	}
}

// addProducers adds the producers of one partition to the survey. It adds only those that have an open transaction or a
// transaction marker in that partition.
func (s *survey) addProducers(topic string, p *kmsg.DescribeProducersResponseTopicPartition) {
	for _, a := range p.ActiveProducers {
		id, isOpen := txn.ProducerID(a.ProducerID), a.CurrentTxnStartOffset >= 0
		if isOpen || a.CoordinatorEpoch >= 0 {
			s.producers[id] = append(s.producers[id], marker.PartitionState{
				Topic: topic, Partition: p.Partition, Epoch: txn.Epoch(a.ProducerEpoch), HasRecords: isOpen || a.LastSequence >= 0, IsOpen: isOpen,
				CoordinatorEpoch: a.CoordinatorEpoch, Last: time.UnixMilli(a.LastTimestamp),
			})
		}
	}
}

// result returns the finished survey. Partitions for which no broker has answered count as unavailable.
func (s *survey) result(cluster *kmsg.MetadataResponse) marker.Survey {
	var all []txn.Topic
	for _, t := range cluster.Topics {
		if t.Topic == nil {
			continue
		}
		topic := txn.Topic{Name: txn.NameInTxn(*t.Topic)}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, p.Partition)
		}
		all = append(all, topic)
		if t.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			s.hidden = append(s.hidden, topic)
		}
	}
	answered, hidden := state.TopicsOf(s.answered...), state.TopicsOf(s.hidden...)
	return marker.Survey{Producers: s.producers, Answered: answered, Hidden: hidden, Unavailable: state.TopicsOf(all...).Without(answered).Without(hidden)}
}
