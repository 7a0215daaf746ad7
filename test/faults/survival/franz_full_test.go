//go:build kafka && full

package survival

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/apps"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestFranzGoGivesUpWithKafkaAlone is the evidence for franz-go's tolerance. If it fails, that tolerance may be obsolete.
func TestFranzGoGivesUpWithKafkaAlone(t *testing.T) {
	s := startWorkload(t, kafkaAlone, 1, "^$")
	if early, _ := s.commitAfter(s.victimBroker().Kill); early == 0 {
		t.Error("no producer has given up")
	}
}

// TestFranzGoFindsAMovedBroker kills the gateway that has the port of the coordinating broker. Nothing but kcoord's answers makes
// the producers refresh their Metadata.
func TestFranzGoFindsAMovedBroker(t *testing.T) {
	s := startWorkload(t, passingGateways, 1, "^$")
	found := kadm.NewClient(s.Kcoord.Leader().Address.Franz(t)).FindTxnCoordinators(t.Context(), "any.copy")["any.copy"]
	rig.Check(t, found.Err)
	for _, n := range s.Kcoord.Nodes {
		if strings.Contains(n.Settings["gateway.listen"], fmt.Sprint(found.Host, ":", found.Port)) {
			// By chance, about a fifth give up early, and a rare one uses up its retries. Without kcoord's help, more than half do the latter.
			if early, late := s.commitAfter(n.Kill); early > producerCount/2 || late > producerCount/20 {
				t.Errorf("of %d producers, %d have given up early, and %d later", producerCount, early, late)
			}
			return
		}
	}
	t.Fatalf("no gateway has the address of %+v", found)
}

const producerCount = 100

// commitAfter opens the transactions of many producers, and commits them just after a crash. It returns how many producers give
// up early, and how many fail in another way.
func (s *workload) commitAfter(crash func()) (early, late int) {
	var producers []*kgo.Client
	for i := range producerCount {
		name := fmt.Sprint(i, ".copy")
		p, err := kgo.NewClient(kgo.SeedBrokers(s.Bootstrap()...), kgo.ClientID(name), kgo.TransactionalID(name),
			kgo.TransactionTimeout(5*time.Minute))
		rig.Check(s.t, err)
		defer p.Close()
		rig.Check(s.t, p.BeginTransaction())
		rig.Check(s.t, p.ProduceSync(s.t.Context(), &kgo.Record{Topic: inputTopic}).FirstErr())
		producers = append(producers, p)
	}
	crash()
	var wg sync.WaitGroup
	errs, took := make([]error, producerCount), make([]time.Duration, producerCount)
	for i, p := range producers {
		wg.Go(func() {
			began := time.Now()
			errs[i] = p.EndTransaction(s.t.Context(), kgo.TryCommit)
			took[i] = time.Since(began)
		})
	}
	wg.Wait()
	for i, err := range errs {
		if apps.FranzGaveUpEarly(err, took[i]) {
			early++
		} else if err != nil {
			late++
			s.logf("producer %d fails after %.0f s: %v", i, took[i].Seconds(), err)
		}
	}
	s.logf("%d of %d producers have given up early", early, producerCount)
	return early, late
}
