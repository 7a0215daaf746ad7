package server

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/kcoord/kcoord/internal/diskspace"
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

// checkDisk returns an error if the disk has stalled. A write that waits for free space does not count as a stall.
func (s *server) checkDisk() error {
	if wait := s.diskWait(); wait >= maxDiskWait && s.space.Usage().Level < diskspace.Exhausted {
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

// watchSpace reserves disk space, and watches the free space until the storage is closed.
func (s *server) watchSpace(ctx context.Context) {
	folder := diskspace.Folder(s.config.Data)
	if err := folder.DropHoles(); err != nil {
		s.log.Warn().Err(err).Msg("the reserve for a full disk holds no space: delete its file")
	}
	s.space = diskspace.New(ctx, folder)
	stop := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() { s.space.Run(stop) })
	running.Go(func() { s.logSpace(stop) })
	s.onClose(func(context.Context) error { close(stop); running.Wait(); return nil })
}

// spaceWarning describes a lack of space, or returns "".
func (s *server) spaceWarning() string {
	const remedy = ": free some space there, or delete groups that you no longer need"
	switch u := s.space.Usage(); {
	case u.Level >= diskspace.Full && diskspace.Folder(s.config.Data).LacksInodes():
		return "the disk of the data folder is out of inodes, so this node accepts no commits: delete other programs' files there"
	case u.Level >= diskspace.Blocked:
		return "the disk of the data folder is full, and the reserve is used up, so this node can write nothing: free some space there"
	case s.space.Level() >= diskspace.Blocked:
		return "too many voters have used up their reserves, so the quorum can write nothing: free some space on their disks"
	case u.Level >= diskspace.Full:
		return "the disk of the data folder is full, so this node accepts no commits" + remedy
	case s.space.Level() >= diskspace.Full:
		return "too many voters have full disks, so the quorum accepts no commits" + remedy
	case u.Level >= diskspace.Low:
		return fmt.Sprintf("the disk of the data folder has less than %d MiB of space left for commits%s", u.Free>>20+1, remedy)
	}
	return ""
}

// logSpace logs when a full disk stops commits, and when they resume. While disk space is low, it repeats its warning every ten
// minutes.
func (s *server) logSpace(stop <-chan struct{}) {
	var loggedAt time.Time
	var logged string          // the latest message that was logged as an error
	var wasFull, wasAmple bool // wasAmple: there was enough space at some time since the latest warning
	for ticks := time.Tick(time.Second); ; {
		isFull, warning := s.space.Level() >= diskspace.Full, s.spaceWarning()
		wasAmple = wasAmple || warning == ""
		age := time.Since(loggedAt)
		switch isDue := age >= 10*time.Minute || wasAmple && age >= 10*time.Second; {
		case isFull && (isDue || !wasFull || warning != logged && age >= 10*time.Second):
			s.log.Error().Str("data", s.config.Data).Msg(warning)
			logged, loggedAt, wasAmple = warning, time.Now(), false
		case wasFull && !isFull:
			s.log.Info().Msg("this node has space for commits again")
		case warning != "" && isDue:
			s.log.Warn().Str("data", s.config.Data).Msg(warning)
			loggedAt, wasAmple = time.Now(), false
		}
		wasFull = isFull
		select {
		case <-ticks:
		case <-stop:
			return
		}
	}
}

var (
	descDiskFree = desc("kcoord_disk_free_bytes", "Space that is left for commits, without the reserve. Missing if the disk cannot be measured.")
	descDiskLow  = desc("kcoord_disk_low", "1 if the disk is full or nearly full.")
	descDiskFull = desc("kcoord_disk_full", "1 if the disk is full, so that this node accepts no commits.")
)

type spaceMetrics struct{ disk *diskspace.Disk }

func (spaceMetrics) Describe(ch chan<- *prometheus.Desc) {
	ch <- descDiskFree
	ch <- descDiskLow
	ch <- descDiskFull
}

func (m spaceMetrics) Collect(ch chan<- prometheus.Metric) {
	u := m.disk.Usage()
	if u.Total > 0 {
		ch <- prometheus.MustNewConstMetric(descDiskFree, prometheus.GaugeValue, float64(u.Free))
		ch <- prometheus.MustNewConstMetric(descDiskLow, prometheus.GaugeValue, oneIf(u.Level >= diskspace.Low))
	}
	ch <- prometheus.MustNewConstMetric(descDiskFull, prometheus.GaugeValue, oneIf(u.Level >= diskspace.Full))
}
