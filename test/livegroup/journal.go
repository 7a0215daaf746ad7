package livegroup

import (
	"fmt"
	"strings"
	"time"
)

// Journal is the state of a group as its members see it. They all append lines to one file, which orders their events:
//
//	MEMBER assigned|revoked|lost|read|committed TOPIC-PARTITION OFFSET MILLISECONDS
//
// A member writes "revoked" before it tells the coordinator, and "committed" after the coordinator's response.
type Journal struct {
	Owners     map[string]string // by partition
	Changes    int               // of owners
	Duplicates int               // records that were read again
	Commits    []time.Duration   // how long each commit took, including the client's retries

	next, committed map[string]int64 // by partition; next follows the highest offset that was read
	readAt          map[string]int64 // by member
}

// replay returns an error if a partition had two owners, a record was skipped, an offset was lost, or a member was fenced.
func replay(text string) (Journal, error) {
	j := Journal{Owners: map[string]string{}, next: map[string]int64{}, committed: map[string]int64{}, readAt: map[string]int64{}}
	for line := range strings.Lines(text[:strings.LastIndexByte(text, '\n')+1]) {
		if err := j.apply(line); err != nil {
			return j, fmt.Errorf("%s: %w", strings.TrimSpace(line), err)
		}
	}
	return j, nil
}

func (j *Journal) apply(line string) error {
	var member, event, partition string
	var offset, at int64
	if _, err := fmt.Sscan(line, &member, &event, &partition, &offset, &at); err != nil {
		return err
	}
	switch owner := j.Owners[partition]; {
	case event == "assigned" && owner == "":
		j.Owners[partition] = member
		j.Changes++
	case event == "committed":
		j.committed[partition] = max(j.committed[partition], offset)
		j.Commits = append(j.Commits, time.Duration(at-j.readAt[member])*time.Millisecond)
	case event == "assigned" || owner != member:
		return fmt.Errorf("the owner is %q", owner)
	case event == "revoked":
		delete(j.Owners, partition)
		j.Changes++
	case event == "lost":
		return fmt.Errorf("%s was fenced", member)
	case offset < j.committed[partition]:
		return fmt.Errorf("offset %d was committed", j.committed[partition])
	case offset > j.next[partition]:
		return fmt.Errorf("offset %d was skipped", j.next[partition])
	case offset < j.next[partition]:
		j.Duplicates++
		j.readAt[member] = at
	default:
		j.next[partition], j.readAt[member] = offset+1, at
	}
	return nil
}
