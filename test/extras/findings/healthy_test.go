//go:build kafka && full

package findings

import (
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// runHealthy spreads the steps over the healthy time. The rounds are minutes apart, because more rolling restarts
// would deserve the finding repeated-rebalances.
func (s *site) runHealthy() {
	steps := []func(){s.burst, s.rollApplications, s.pauseBroker, s.restartBroker}
	for range *healthyTime / (10 * time.Minute) {
		steps = append(steps, s.burst, s.rollApplications, s.burst, s.restartBroker)
	}
	began, interval := time.Now(), *healthyTime/time.Duration(len(steps)+1)
	for i, step := range steps {
		time.Sleep(time.Until(began.Add(time.Duration(i+1) * interval)))
		stepBegan := time.Now()
		step()
		s.awaitProgress()
		s.t.Logf("Kafka %s: all groups have caught up, %s after the step began", s.version, time.Since(stepBegan).Round(time.Second))
	}
	time.Sleep(time.Until(began.Add(*healthyTime)))
	rig.Await(s.t, "the end of the broker's excuse", func() bool { return !s.outage.covers(time.Now()) })
	s.awaitProgress()
	s.announce("end of " + time.Since(began).Round(time.Second).String() + " of healthy time")
}

func (s *site) awaitProgress() {
	rig.Check(s.t, concurrently(s.apps, func(a *app) error { return a.awaitProgress(s.t.Context()) }))
}

// burst sends as many records as otherwise arrive in a quarter of an hour.
func (s *site) burst() {
	s.announce("burst")
	s.produce(1800)
}

func (s *site) rollApplications() {
	s.announce("rolling restart of the applications")
	rig.Check(s.t, concurrently(s.apps, func(a *app) error { return a.roll(s.t.Context()) }))
}

func (s *site) pauseBroker() {
	s.announce("pause of the broker")
	s.outage.begin()
	resume := rig.Pause(s.t, s.broker)
	time.Sleep(*pauseTime)
	resume()
	s.outage.end()
	s.announce("end of the broker's pause")
}

func (s *site) restartBroker() {
	s.announce("restart of the broker")
	s.outage.begin()
	// While the only broker stops, its Metadata lists no brokers. librdkafka then forgets all addresses, and really is stuck.
	resume := rig.Pause(s.t, s.python.process)
	s.broker.Stop()
	resume()
	s.broker.Start()
	s.outage.end()
	s.announce("end of the broker's restart")
}
