//go:build kafka && full

package difftest

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

var storms = flag.Int("storms", 100, "number of storms")

// concurrent is the number of requests that a storm sends at the same time.
const concurrent = 6

// TestStorms sends concurrent requests about the same transactions to kcoord. The responses depend on timing, but
// afterwards no transaction may stay open.
func TestStorms(t *testing.T) {
	if *storms < 1 {
		t.Fatal("-storms must be at least 1")
	}
	kcoord := sharedKcoord().server
	for i := range *storms {
		seed := firstSeed() + uint64(i)
		s := newSequence(seed, 0, [2]server{kcoord, kcoord}, false)
		if err := s.storm(rand.New(rand.NewPCG(seed, 9))); err != nil {
			t.Errorf("replay with -run Storms -storms 1 -seed %d: %v\n%s", seed, err, strings.Join(s.log, "\n"))
		}
	}
}

// storm sends rounds of requests to kcoord, ends the transactions, and returns an error if one stays open.
func (s *sequence) storm(r *rand.Rand) error {
	at := s.targets[1]
	defer at.close()
	if err := at.createLog(s.topic); err != nil {
		return err
	}
	defer at.deleteLog(s.topic)
	isV2 := r.IntN(2) == 0
	for round := range 25 {
		sent := 0
		var ops [concurrent]op
		for i := range ops {
			k := drawKind(r, txnKinds)
			ops[i] = op{k.name, stormVersion(k, r, isV2), r.IntN(slots), r.Uint64() | 1}
			one := s.prepare(i, ops[i], at)
			if hasNoResponse(one.req) { // its arrival cannot be observed
				continue
			}
			s.log = append(s.log, fmt.Sprintf("%d.%d > %s %s", round, i, ops[i], describe(at, one.req, s.prefix)))
			if err := at.sendAll([]outgoing{one}, s.answers[1]); err != nil {
				return err
			}
			sent++
		}
		for range sent {
			a := <-s.answers[1]
			s.record(1, a)
			at.learn(&ops[a.op], a)
			s.log = append(s.log, fmt.Sprintf("%d.%d < %s", round, a.op, at.render(a, s.prefix)))
		}
	}
	return s.findHanging()
}

// stormVersion draws the version of a request. Like a real client, a storm does not combine a Produce of transaction
// version 2 with an EndTxn of version 1. kcoord does not hold back markers for such a Produce, because it relies on the
// new epoch of the EndTxn to fence late records.
func stormVersion(k opKind, r *rand.Rand, isV2 bool) int16 {
	const lastProduceV1, firstEndTxnV2 = 11, 5
	switch v := k.version(r); {
	case k.name == "produce" && !isV2:
		return min(v, lastProduceV1)
	case k.name == "endTxn" && isV2:
		return max(v, firstEndTxnV2)
	default:
		return v
	}
}

// findHanging ends all transactions and returns an error if one of them stays open.
func (s *sequence) findHanging() error {
	at := s.targets[1]
	for i := range txnIDs {
		init := kmsg.NewPtrInitProducerIDRequest()
		id := s.txnID(i)
		init.Version, init.TransactionalID, init.TransactionTimeoutMillis = 4, &id, 60_000
		err := until("InitProducerId fails for "+id, func() (bool, error) {
			resp, err := rig.Ask[*kmsg.InitProducerIDResponse](at.addr, init)
			return resp.ErrorCode == 0, err
		})
		if err != nil {
			return err
		}
	}
	producers, err := rig.Ask[*kmsg.DescribeProducersResponse](at.addr, producersOf(s.topic))
	if err != nil {
		return err
	}
	forEachOpen(producers, func(partition int32, p producer) {
		err = fmt.Errorf("partition %d: the transaction of %s/%d never ends", partition, at.pid(p.id), p.epoch)
	})
	if err != nil {
		return err
	}
	fetch := kmsg.NewPtrOffsetFetchRequest()
	fetch.Version, fetch.Group, fetch.RequireStable = 7, s.prefix+"g", true
	fetch.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: "dt-a", Partitions: []int32{0, 1, 2, 3}}}
	offsets, err := rig.Ask[*kmsg.OffsetFetchResponse](at.addr, fetch)
	if err != nil {
		return err
	}
	for _, p := range offsets.Topics[0].Partitions {
		if p.ErrorCode != 0 {
			return fmt.Errorf("the offset of partition %d: %w", p.Partition, kerr.ErrorForCode(p.ErrorCode))
		}
	}
	return nil
}
