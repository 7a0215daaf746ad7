package state

import (
	"fmt"
	"math"
)

// ProducerID is the producer id of a transactional id.
type ProducerID int64

// NoProducerID means that there is no producer id.
const NoProducerID ProducerID = -1

// Epoch distinguishes the producers with the same producer id. Only the producer with the highest epoch is not fenced.
type Epoch int16

const (
	// NoEpoch means that there is no epoch.
	NoEpoch Epoch = -1
	// lastEpoch is the highest epoch of a producer. The next one is reserved for fencing it.
	lastEpoch Epoch = math.MaxInt16 - 1
)

// Exhausted reports whether no producer can get a later epoch than e.
func (e Epoch) Exhausted() bool { return e >= lastEpoch }

// Fences reports whether e is the highest possible epoch. That epoch is never given to a producer. It is reserved for fencing the
// producer of the previous epoch.
func (e Epoch) Fences() bool { return e > lastEpoch }

// Next returns the next epoch, which fences e.
func (e Epoch) Next() Epoch {
	if e.Fences() {
		panic(fmt.Sprintf("no epoch fences %d", e))
	}
	return e + 1
}

// Producer identifies a producer of a transactional id.
type Producer struct {
	ID    ProducerID
	Epoch Epoch
}

// NoProducer means that there is no producer.
var NoProducer = Producer{NoProducerID, NoEpoch}

// Last returns the Producer with the given id and the highest epoch that a producer can get.
func Last(id ProducerID) Producer { return Producer{id, lastEpoch} }

func (p Producer) String() string { return fmt.Sprintf("%d/%d", p.ID, p.Epoch) }
