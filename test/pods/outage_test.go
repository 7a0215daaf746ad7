//go:build helm && full && linux

package pods

import (
	"errors"
	"testing"
	"time"
)

// TestShortBrokerOutage checks that the clients' Service keeps its pods. Without a ready pod it has no name in DNS, and
// a Java client that starts then fails instead of retrying.
func TestShortBrokerOutage(t *testing.T) {
	withRelease(t, time.Second, func(q quorum) {
		q.start(0, 1, 2)
		q.check()

		q.broker.Stop()
		for _, p := range q.pods {
			q.retry("a failing readiness probe", func() error {
				if p.get(t.Context(), p.Spec.Containers[0].Readiness) == nil {
					return errors.New("it succeeds")
				}
				return nil
			})
		}
		time.Sleep(10 * time.Second) // the length of the outage
		for _, p := range q.pods {
			if p.readySince.Load() == nil {
				t.Fatalf("%s has left the Service", p.name)
			}
		}
		q.broker.Start()
		q.check()
	})
}
