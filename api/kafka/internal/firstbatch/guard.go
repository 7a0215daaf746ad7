// Package firstbatch keeps a producer's first batch for a partition from being overtaken.
//
// A partition that does not know a producer accepts any sequence number. If it accepted the second batch first, it would
// refuse the first one forever. Kafka's verification prevents that with two rules:
//
//   - In transaction version 2, the first batch must have the sequence number 0.
//   - In both versions, it must have the lowest sequence number that the partition's leader has seen in the epoch.
//
// A Guard usually sees the broker accept the first batch. From then on, the broker checks the order itself. But the first
// batch may have passed through another node, or before a restart, and its response may be lost. So the Guard asks the
// broker before it refuses a batch. If it gets no answer, it only delays the batch for a short time.
//
// The Guard asks the broker to which the batch was sent, even if another broker leads the partition now. If so, the producer gets
// NOT_LEADER_OR_FOLLOWER instead of OUT_OF_ORDER_SEQUENCE_NUMBER. That matters because the producer repeats its first batch at
// the new leader. Once that batch is acknowledged, an OUT_OF_ORDER_SEQUENCE_NUMBER on the old connection would fail the
// transaction.
package firstbatch

import (
	"context"
	"hash/maphash"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/model/entity"
)

const (
	// awaitFor is how long the Guard waits for a producer to retry a first batch that the broker has not written. The wait is
	// limited, because the retry may have reached the broker without passing this Guard.
	awaitFor = time.Minute
	// delayFor replaces awaitFor if the broker does not say whether a partition knows the producer. The Guard then holds back the
	// batches that follow the producer's first batch only for this long.
	delayFor = 5 * time.Second
	// trustFor is how long after a successful write the Guard assumes that the partition still knows the producer. The limit
	// applies only to transaction version 1. In that version, a partition can forget a producer that still uses its epoch.
	trustFor = 5 * time.Second
	// generationSize limits each of the Guard's two maps of batches, and so its memory to about 12 MiB.
	generationSize = 50_000
	askTimeout     = 2 * time.Second
)

// Write describes the transactional batches of one Produce.
type Write struct {
	TransactionalID string
	Producer        txn.Producer
	IsVersion2      bool
	Sequences       map[entity.TopicPartition]int32 // the sequence number of each batch's first record
}

// Codes maps partitions to error codes.
type Codes = map[entity.TopicPartition]int16

// Ask asks a broker whether some partitions know a producer. In the result, the code 0 means yes, and UNKNOWN_PRODUCER_ID means
// no. NOT_LEADER_OR_FOLLOWER means that the broker does not lead the partition. A partition is missing if there was no answer for
// it. See FindProducer in package cluster.
type Ask func(ctx context.Context, broker int32, producerID int64, partitions []entity.TopicPartition) Codes

// Guard refuses or delays the batches that would overtake a producer's first batch. One Guard serves all connections of a node.
// It is safe for concurrent use.
type Guard struct {
	ask  Ask
	seed maphash.Seed

	mu            sync.Mutex
	recent, older map[uint64]first // keyed by a hash, so that clients cannot fill the memory with long names
}

// first describes the batch with the lowest sequence number that a producer has sent to a partition in its latest epoch.
type first struct {
	at        time.Time
	sequence  int32
	epoch     txn.Epoch
	isWritten bool // the partition knows the producer
}

// New returns a Guard that has seen no batch.
func New(ask Ask) *Guard {
	return &Guard{ask: ask, seed: maphash.MakeSeed(), recent: map[uint64]first{}}
}

// Check returns an error code for each batch that must not be forwarded to the broker now. awaitEarlier must block until the
// earlier requests of the connection have been answered.
func (g *Guard) Check(ctx context.Context, broker int32, w Write, awaitEarlier func()) Codes {
	if len(g.doubtful(w)) == 0 {
		return nil
	}
	awaitEarlier() // costs little, because a broker handles a connection's requests one at a time
	doubtful := g.doubtful(w)
	if len(doubtful) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	answers := g.ask(ctx, broker, int64(w.Producer.ID), doubtful)

	g.mu.Lock()
	defer g.mu.Unlock()
	codes := Codes{}
	for _, p := range doubtful {
		f, isSeen := g.find(w, p)
		switch answer, isAnswered := answers[p]; {
		case isSeen && f.isWritten: // another connection has written a batch meanwhile
		case !isAnswered:
			if isSeen && f.sequence < w.Sequences[p] && time.Since(f.at) < delayFor {
				codes[p] = kerr.CoordinatorNotAvailable.Code
			}
		case answer == 0:
			g.put(w, p, true)
		case answer == kerr.UnknownProducerID.Code:
			codes[p] = kerr.OutOfOrderSequenceNumber.Code
		default:
			codes[p] = answer
		}
	}
	return codes
}

// doubtful returns the partitions in which a batch of w may arrive ahead of the producer's first batch.
func (g *Guard) doubtful(w Write) (partitions []entity.TopicPartition) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for p, sequence := range w.Sequences {
		f, isSeen := g.find(w, p)
		if isSeen && f.isWritten {
			continue
		}
		if (w.IsVersion2 && sequence != 0) || (isSeen && sequence > f.sequence) {
			partitions = append(partitions, p)
		}
	}
	return partitions
}

// Saw records the batches of a Produce, whether or not they are forwarded. It reports whether the caller must pass the broker's
// response to Answered.
func (g *Guard) Saw(w Write) (needsResponse bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for p, sequence := range w.Sequences {
		f, isSeen := g.find(w, p)
		if isSeen && f.isWritten {
			continue
		}
		needsResponse = true
		if !isSeen || sequence <= f.sequence {
			g.put(w, p, false)
		}
	}
	return needsResponse
}

// Answered notes the broker's error code for a partition.
func (g *Guard) Answered(w Write, p entity.TopicPartition, code int16) {
	if _, isTransactional := w.Sequences[p]; !isTransactional {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	switch code {
	case 0:
		g.put(w, p, true)
	case kerr.UnknownTopicOrPartition.Code, kerr.NotLeaderForPartition.Code: // the batch has not reached the partition's leader
		if _, isSeen := g.find(w, p); isSeen && !w.IsVersion2 {
			delete(g.recent, g.keyOf(w, p))
			delete(g.older, g.keyOf(w, p))
		}
	}
}

// keyOf returns the map key for a write to a partition. The key includes the transactional id, because the client was authorized
// only for that id, and not for the producer id.
func (g *Guard) keyOf(w Write, p entity.TopicPartition) uint64 {
	type key struct {
		id        string
		producer  txn.ProducerID
		partition entity.TopicPartition
	}
	return maphash.Comparable(g.seed, key{w.TransactionalID, w.Producer.ID, p})
}

// find returns the recorded first batch of the producer in a partition. isSeen is false if there is none, or if it has expired or
// belongs to another epoch. REQUIRES mu.
func (g *Guard) find(w Write, p entity.TopicPartition) (_ first, isSeen bool) {
	key := g.keyOf(w, p)
	f, exists := g.recent[key]
	if !exists {
		f, exists = g.older[key]
	}
	switch {
	case !exists || f.epoch != w.Producer.Epoch:
		return f, false
	case f.isWritten:
		return f, w.IsVersion2 || time.Since(f.at) < trustFor
	}
	return f, time.Since(f.at) < awaitFor
}

// put records the producer's first batch in a partition. It ignores a late batch from an earlier epoch. REQUIRES mu.
func (g *Guard) put(w Write, p entity.TopicPartition, isWritten bool) {
	if f, _ := g.find(w, p); f.epoch > w.Producer.Epoch && time.Since(f.at) < awaitFor {
		return
	}
	if len(g.recent) >= generationSize {
		g.recent, g.older = map[uint64]first{}, g.recent
	}
	g.recent[g.keyOf(w, p)] = first{time.Now(), w.Sequences[p], w.Producer.Epoch, isWritten}
}
