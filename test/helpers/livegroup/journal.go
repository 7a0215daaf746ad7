package livegroup

import (
	"fmt"
	"time"
)

// Journal is the state of a group as its members see it. They all append lines to one file, which orders their events:
//
//	MEMBER assigned|revoked|lost|read|committed TOPIC-PARTITION OFFSET MILLISECONDS
//
// A member writes "revoked" before it tells the coordinator, and "committed" after the coordinator's response. The test
// adds lines for an operator, with the events that operator.go describes.
type Journal struct {
	Owners     map[string]string // by partition
	Changes    int               // of owners
	Duplicates int               // records that were read again, except after a loss
	Commits    []time.Duration   // how long each commit took, including the client's retries

	// These are by partition. A member may continue at any offset from safe to next.
	safe         map[string]int64
	next         map[string]int64 // follows the highest offset that was read
	acknowledged map[string]int64 // the highest commit
	isRecovering map[string]bool  // from a loss of the coordinator's data

	readAt map[string]int64 // by member
}

func newJournal() Journal {
	return Journal{
		Owners: map[string]string{}, safe: map[string]int64{}, next: map[string]int64{}, acknowledged: map[string]int64{},
		isRecovering: map[string]bool{}, readAt: map[string]int64{},
	}
}

// apply returns an error if a partition has two owners, a record is skipped, an offset is lost, or a member is fenced.
func (j *Journal) apply(line string) error {
	var member, event, partition string
	var offset, at int64
	if _, err := fmt.Sscan(line, &member, &event, &partition, &offset, &at); err != nil {
		return err
	}
	if member == operator {
		return j.applyOperator(event, partition, offset)
	}
	isRecovering := j.isRecovering[partition]
	switch owner := j.Owners[partition]; {
	case event == "assigned" && (owner == "" || isRecovering):
		j.Owners[partition] = member
		j.Changes++
	case event == "committed":
		j.acknowledged[partition] = max(j.acknowledged[partition], offset)
		j.Commits = append(j.Commits, time.Duration(at-j.readAt[member])*time.Millisecond)
		if !isRecovering {
			j.safe[partition] = max(j.safe[partition], offset)
		}
	case event == "assigned" || owner != member && !isRecovering:
		return fmt.Errorf("the owner is %q", owner)
	case event == "lost" && !isRecovering:
		return fmt.Errorf("%s was fenced", member)
	case event == "read":
		j.readAt[member] = at
		return j.read(partition, offset)
	case owner == member:
		delete(j.Owners, partition)
		j.Changes++
	}
	return nil
}

func (j *Journal) read(partition string, offset int64) error {
	if err := j.checkPosition(partition, offset); err != nil {
		return err
	}
	if offset < j.next[partition] && !j.isRecovering[partition] {
		j.Duplicates++
	}
	j.next[partition] = max(j.next[partition], offset+1)
	return nil
}

func (j *Journal) checkPosition(partition string, offset int64) error {
	switch {
	case offset < j.safe[partition]:
		return fmt.Errorf("offset %d was committed", j.safe[partition])
	case offset > j.next[partition]:
		return fmt.Errorf("offset %d was skipped", j.next[partition])
	}
	return nil
}
