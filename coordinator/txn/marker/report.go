package marker

import (
	"time"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/wait"
)

// takeReports returns the requests that report a job's progress, if any are due. REQUIRES mu.
func (s *Sender) takeReports(j *job, now time.Time) []txn.Request {
	if j.reporting || s.closed || s.jobs[j.TransactionalID] != j || now.Before(j.reportAt) {
		return nil
	}
	var reports []txn.Request
	if topics := j.takeUnreported(deleted); len(topics) > 0 {
		reports = append(reports, txn.PartitionsDeleted{TransactionalID: j.TransactionalID, Attempt: j.Attempt, Topics: topics})
	}
	switch {
	case j.open == 0:
		reports = append(reports, txn.MarkersDone{TransactionalID: j.TransactionalID, Attempt: j.Attempt})
	case !now.Before(j.nextPartial):
		if topics := j.takeUnreported(written); len(topics) > 0 {
			reports = append(reports, txn.MarkersDone{TransactionalID: j.TransactionalID, Attempt: j.Attempt, Topics: topics})
		}
		j.nextPartial = now.Add(partialReportAfter)
	}
	j.reporting = len(reports) > 0
	return reports
}

// takeUnreported returns the targets in the given state that were not reported yet, and marks them as reported.
func (j *job) takeUnreported(state targetState) []txn.Topic {
	var topics []txn.Topic
	for i := range j.targets {
		p := &j.targets[i]
		// For a commit, do not report the markers in __consumer_offsets before all other markers are written. A report removes a
		// partition from the transaction. Once these partitions are removed, kcoord could copy the transaction's offsets to the
		// broker, although some markers are still missing.
		if p.state != state || p.reported || state == written && j.Commit && p.topic == txn.OffsetsTopic {
			continue
		}
		p.reported = true
		if n := len(topics); n == 0 || topics[n-1].Name != p.topic {
			topics = append(topics, txn.Topic{Name: p.topic})
		}
		last := &topics[len(topics)-1]
		last.Partitions = append(last.Partitions, p.index)
	}
	return topics
}

// report tells the transaction's shard about the progress of its markers, one report after the other. After an error, all reports
// are sent again, because the shard may have lost the earlier ones.
func (s *Sender) report(j *job, reports []txn.Request) {
	if len(reports) == 0 {
		return
	}
	s.o.Report(reports[0], func(err error) {
		if err == nil && len(reports) > 1 {
			s.report(j, reports[1:])
			return
		}
		s.reported(j, reports[0], err)
	})
}

func (s *Sender) reported(j *job, last txn.Request, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	j.reporting = false
	done, is := last.(txn.MarkersDone)
	switch {
	case s.jobs[j.TransactionalID] != j:
	case err != nil:
		for i := range j.targets {
			j.targets[i].reported = false
		}
		j.reportAt = time.Now().Add(maxBackoff)
		wait.Signal(s.wake)
	case is && done.Topics == nil:
		delete(s.jobs, j.TransactionalID)
	default:
		wait.Signal(s.wake) // more markers may have been written meanwhile
	}
}
