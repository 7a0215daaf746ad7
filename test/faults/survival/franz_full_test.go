//go:build kafka && full

package survival

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestFranzGoFindsAMovedBroker kills the gateway that has the port of the coordinating broker. Nothing but kcoord's answers makes
// the producers refresh their Metadata.
func TestFranzGoFindsAMovedBroker(t *testing.T) {
	s := startWorkload(t, passingGateways, 1, "^$")
	found := kadm.NewClient(s.Kcoord.Leader().Address.Franz(t)).FindTxnCoordinators(t.Context(), "any.copy")["any.copy"]
	rig.Check(t, found.Err)
	for _, n := range s.Kcoord.Nodes {
		if strings.Contains(n.Settings["gateway.listen"], fmt.Sprint(found.Host, ":", found.Port)) {
			s.commitAfter(n.Kill)
			return
		}
	}
	t.Fatalf("no gateway has the address of %+v", found)
}

const producerCount = 100

// commitAfter opens the transactions of many producers, and commits them just after a crash. Each commit must succeed.
func (s *workload) commitAfter(crash func()) {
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
	ctx, cancel := context.WithTimeout(s.t.Context(), hangLimit) // franz-go repeats EndTxn without a limit
	defer cancel()
	var wg sync.WaitGroup
	for i, p := range producers {
		wg.Go(func() {
			if err := p.EndTransaction(ctx, kgo.TryCommit); err != nil {
				s.t.Errorf("producer %d: %v", i, err)
			}
		})
	}
	wg.Wait()
}
