package coordinator

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
)

// offsetsOfBroker is the index of the only partition of the brokers' __consumer_offsets.
const offsetsOfBroker = 3

// modelBrokers has three partitions of the topic "t", and offsetsOfBroker. They check epochs like Kafka before 4.2, which
// accepts the most markers.
type modelBrokers struct {
	fakeCluster
	partitions [4]modelPartition
	late       []func()      // requests that are still in flight
	clockError time.Duration // of producers and brokers
	topicID    byte
	surveyTime atomic.Int64 // a time.Duration
	surveys    atomic.Int64
}

type modelPartition struct {
	producers     map[txn.ProducerID]*modelProducer
	delaysMarkers bool
	isOffline     bool
	isSilent      bool // it has a leader, but does not answer a survey
	isMissing     bool // the brokers do not list it
	isHidden      bool // kcoord may not ask it
}

type modelProducer struct {
	marker.PartitionState
	open []*modelRecord
}

type modelRecord struct {
	outcome string // "open", "commit" or "abort"
}

func (b *modelBrokers) producer(partition int32, id txn.ProducerID) *modelProducer {
	p := &b.partitions[partition]
	if p.producers == nil {
		p.producers = map[txn.ProducerID]*modelProducer{}
	}
	if p.producers[id] == nil {
		t := modelTopic(partition)
		p.producers[id] = &modelProducer{PartitionState: marker.PartitionState{Topic: t.Name, Partition: t.Partitions[0], CoordinatorEpoch: -1}}
	}
	return p.producers[id]
}

func (b *modelBrokers) locked(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

// produce returns nil if the partition refuses the record. REQUIRES mu.
func (b *modelBrokers) produce(partition int32, by txn.Producer, created time.Time) *modelRecord {
	p := b.producer(partition, by.ID)
	if by.Epoch < p.Epoch {
		return nil
	}
	r := &modelRecord{"open"}
	p.Epoch, p.HasRecords, p.IsOpen, p.Last, p.open = by.Epoch, true, true, created.Add(b.clockError), append(p.open, r)
	return r
}

// mark writes a marker. REQUIRES mu.
func (b *modelBrokers) mark(partition int32, m kmsg.WriteTxnMarkersRequestMarker) int16 {
	p, epoch := b.producer(partition, txn.ProducerID(m.ProducerID)), txn.Epoch(m.ProducerEpoch)
	switch {
	case epoch < p.Epoch:
		return kerr.InvalidProducerEpoch.Code
	case m.CoordinatorEpoch < p.CoordinatorEpoch:
		return kerr.TransactionCoordinatorFenced.Code
	}
	for _, r := range p.open {
		r.outcome = map[bool]string{true: "commit", false: "abort"}[m.Committed]
	}
	p.HasRecords = p.HasRecords && epoch == p.Epoch
	p.Epoch, p.CoordinatorEpoch, p.IsOpen, p.Last, p.open = epoch, m.CoordinatorEpoch, false, time.Now().Add(b.clockError), nil
	return 0
}

// Route gives each partition its own broker.
func (b *modelBrokers) Route(context.Context, []string) (map[string]marker.Route, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	leaders := map[int32]int32{}
	for i, p := range b.partitions[:offsetsOfBroker] {
		if !p.isMissing {
			leaders[int32(i)] = int32(i)
		}
	}
	offsets := marker.Route{Absent: true}
	if !b.partitions[offsetsOfBroker].isMissing {
		offsets = marker.Route{Leaders: map[int32]int32{0: offsetsOfBroker}}
	}
	return map[string]marker.Route{"t": {Absent: len(leaders) == 0, Leaders: leaders, TopicID: [16]byte{b.topicID}}, txn.OffsetsTopic: offsets}, nil
}

func (b *modelBrokers) Write(_ context.Context, partition int32, req *kmsg.WriteTxnMarkersRequest) (*kmsg.WriteTxnMarkersResponse, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	resp := kmsg.NewPtrWriteTxnMarkersResponse()
	write := func() {
		for _, m := range req.Markers {
			t := m.Topics[0]
			resp.Markers = append(resp.Markers, kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID, Topics: []kmsg.WriteTxnMarkersResponseMarkerTopic{{
				Topic: t.Topic, Partitions: []kmsg.WriteTxnMarkersResponseMarkerTopicPartition{{Partition: t.Partitions[0], ErrorCode: b.mark(partition, m)}},
			}}})
		}
	}
	switch p := b.partitions[partition]; {
	case p.isOffline, p.isMissing:
		return nil, kerr.BrokerNotAvailable
	case p.delaysMarkers:
		b.late = append(b.late, write)
		return nil, marker.ErrUnanswered
	}
	write()
	return resp, nil
}

func (b *modelBrokers) Survey(context.Context, txn.Topics) (marker.Survey, error) {
	b.surveys.Add(1)
	time.Sleep(time.Duration(b.surveyTime.Load()))
	b.mu.Lock()
	defer b.mu.Unlock()
	s := marker.Survey{Producers: map[txn.ProducerID][]marker.PartitionState{}}
	for i, p := range b.partitions {
		if p.isMissing {
			continue
		}
		if p.isHidden {
			s.Hidden = s.Hidden.With(txn.Topics{modelTopic(int32(i))})
			continue
		}
		if p.isOffline || p.isSilent {
			s.Unavailable = s.Unavailable.With(txn.Topics{modelTopic(int32(i))})
			continue
		}
		s.Answered = s.Answered.With(txn.Topics{modelTopic(int32(i))})
		for id, producer := range p.producers {
			s.Producers[id] = append(s.Producers[id], producer.PartitionState)
		}
	}
	return s, nil
}

// modelTopic returns the partition with an index, as a transaction names it.
func modelTopic(index int32) txn.Topic {
	if index == offsetsOfBroker {
		return txn.Topic{Name: txn.BrokerOffsetsTopic, Partitions: []int32{0}}
	}
	return partitionOfT(index)[0]
}

func partitionOfT(partition int32) txn.Topics {
	return txn.Topics{{Name: "t", Partitions: []int32{partition}}}
}

func (b *modelBrokers) delayMarkers(partition int32) {
	b.locked(func() { b.partitions[partition].delaysMarkers = true })
}

func (b *modelBrokers) takeOffline(partition int32) {
	b.locked(func() { b.partitions[partition].isOffline = true })
}

func (b *modelBrokers) hide(partitions ...int32) {
	for _, partition := range partitions {
		b.locked(func() { b.partitions[partition].isMissing = true })
	}
}

func (b *modelBrokers) heal() {
	b.locked(func() {
		for i := range b.partitions {
			b.partitions[i] = modelPartition{producers: b.partitions[i].producers}
		}
	})
}

func (b *modelBrokers) deliverLate() {
	b.locked(func() {
		for _, deliver := range b.late {
			deliver()
		}
		b.late = nil
	})
}
