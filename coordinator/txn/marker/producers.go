package marker

import (
	"context"
	"time"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/state"
)

// Surveyor describes the producers of each partition. An implementation of the interface Brokers may also implement Surveyor.
type Surveyor interface {
	// Survey asks the given partitions to describe their producers. If the list is nil, it asks all partitions. An error means
	// that the cluster cannot be reached.
	Survey(ctx context.Context, only txn.Topics) (Survey, error)
}

// Survey is the state of the transactional producers in the cluster's partitions. Topics have the names that
// txn.NameInTxn returns.
type Survey struct {
	Producers map[txn.ProducerID][]PartitionState
	// Answered are the partitions that have described their producers.
	Answered txn.Topics
	// Unavailable are the partitions that did not answer, but may answer later.
	Unavailable txn.Topics
	// Hidden are the partitions that cannot be asked, because the broker is too old or kcoord lacks the right.
	Hidden txn.Topics
}

// StateOf returns the state of a producer id in a partition. Both epochs in the result are -1 if the partition does not know the
// producer id.
func (s Survey) StateOf(id txn.ProducerID, topic string, partition int32) PartitionState {
	for _, p := range s.Producers[id] {
		if p.Topic == topic && p.Partition == partition {
			return p
		}
	}
	return PartitionState{Topic: topic, Partition: partition, Epoch: state.NoEpoch, CoordinatorEpoch: -1}
}

// PartitionState is the state of one producer id in one partition.
type PartitionState struct {
	Topic      string
	Partition  int32
	Epoch      txn.Epoch // the producer epoch of the latest record or marker
	HasRecords bool      // the producer has written records in this epoch
	IsOpen     bool      // the producer has an open transaction in the partition
	// CoordinatorEpoch is the coordinator epoch of the producer's latest marker, or -1 if the partition remembers no marker.
	CoordinatorEpoch int32
	// Last is the time of the latest record or marker. A record's time comes from its producer, and a marker's time from the
	// broker.
	Last time.Time
}

// ProducerLister is a Brokers that can also list producers. It should implement Surveyor too if it can. After a restore, kcoord
// then finds fewer transactions whose decision is unknown and that an operator must end.
type ProducerLister interface {
	Brokers
	// Producers returns the transactional producers in the cluster's partitions, except unavailable partitions. An
	// error means that the cluster cannot be reached.
	Producers(ctx context.Context) ([]ProducerState, error)
}

// ProducerState is the state of a producer id in the cluster's partitions.
type ProducerState struct {
	txn.Producer             // the producer id, and the latest epoch that a partition has seen
	Last         time.Time   // when the producer last wrote a record, or got a marker
	Open         []txn.Topic // partitions with an open transaction; topics may repeat
}

// SurveyorOf returns a Surveyor for b, or nil if b has no method for describing producers.
func SurveyorOf(b Brokers) Surveyor {
	switch b := b.(type) {
	case Surveyor:
		return b
	case ProducerLister:
		return listedSurvey{b}
	}
	return nil
}

// listedSurvey turns a ProducerLister into a Surveyor. A ProducerLister reports only a producer's latest epoch, not its epoch in
// each partition. So listedSurvey assumes that each partition has seen that epoch, and already has a marker of the producer.
type listedSurvey struct{ ProducerLister }

func (l listedSurvey) Survey(ctx context.Context, _ txn.Topics) (Survey, error) {
	listed, err := l.Producers(ctx)
	s := Survey{Producers: map[txn.ProducerID][]PartitionState{}}
	for _, p := range listed {
		states := []PartitionState{{Epoch: p.Epoch, Last: p.Last}}
		for topic, partition := range state.TopicsOf(p.Open...).All() {
			states = append(states, PartitionState{Topic: topic, Partition: partition, Epoch: p.Epoch, HasRecords: true, IsOpen: true, Last: p.Last})
		}
		s.Producers[p.ID] = states
	}
	return s, err
}
