package server

import (
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// maxDiskWait is how long a write or sync may take before the node is no longer ready.
const maxDiskWait = 10 * time.Second

// diskWait returns the age of the oldest write or sync in flight.
func (s *server) diskWait() time.Duration {
	if s.quorum != nil {
		return s.quorum.writes.Oldest()
	}
	return s.backend.Writes().Oldest()
}

func (s *server) checkDisk() error {
	if wait := s.diskWait(); wait >= maxDiskWait {
		return fmt.Errorf("the disk is stalled: a write has not finished for %s: check the disk of the data folder", wait.Round(time.Second))
	}
	return nil
}

// watchDisk logs a stall once a minute, and logs its end. It returns when stop is closed.
func (s *server) watchDisk(stop <-chan struct{}) {
	var loggedAt time.Time
	for ticks := time.Tick(time.Second); ; {
		select {
		case <-ticks:
		case <-stop:
			return
		}
		switch err := s.checkDisk(); {
		case err != nil && time.Since(loggedAt) >= time.Minute:
			s.log.Error().Str("data", s.config.Data).Msg(err.Error())
			loggedAt = time.Now()
		case err == nil && !loggedAt.IsZero():
			s.log.Info().Msg("the disk works again")
			loggedAt = time.Time{}
		}
	}
}

func diskMetric(wait func() time.Duration) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "kcoord_disk_wait_seconds", Help: "Age of the oldest write or sync that the disk has not finished, or 0.",
	}, func() float64 { return wait().Seconds() })
}
