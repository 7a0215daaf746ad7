//go:build helm && full && linux

package pods

import (
	"errors"
	"testing"
	"time"
)

// TestBrokerOutage checks that the clients' Service keeps its pods. Without a ready pod it has no name in DNS, and
// a Java client that starts then fails instead of retrying.
func TestBrokerOutage(t *testing.T) {
	withRelease(t, time.Second, func(q quorum) {
		q.start(0, 1, 2)
		q.check()

		q.broker.Stop()
		strict := *q.pods[0].Spec.Containers[0].Readiness
		strict.HTTPGet.Path = "/readyz"
		for _, p := range q.pods {
			q.retry("a failing /readyz", func() error {
				if p.get(t.Context(), &strict) == nil {
					return errors.New("it succeeds")
				}
				return nil
			})
		}
		time.Sleep(time.Duration(strict.Failures+1) * seconds(strict.Period, 10)) // the length of the outage
		for _, p := range q.pods {
			if p.readySince.Load() == nil {
				t.Fatalf("%s has left the Service", p.name)
			}
		}
		q.terminate(2)
		q.start(2)
		q.broker.Start()
		q.check()
	})
}
