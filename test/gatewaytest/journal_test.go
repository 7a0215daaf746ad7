//go:build kafka

package gatewaytest

import (
	"fmt"
	"strings"
)

// journal is the state of a group as its members see it. They all append lines to one file, which orders their events:
//
//	MEMBER assigned|revoked|lost|read|committed TOPIC-PARTITION OFFSET
//
// A member writes "revoked" before it tells the coordinator, and "committed" after the coordinator's response.
type journal struct {
	owners          map[string]string // by partition
	next, committed map[string]int64  // by partition; next follows the highest offset that was read
	changes         int               // of owners
}

// replay returns an error if a partition had two owners, a record was skipped, an offset was lost, or a member was fenced.
func replay(text string) (journal, error) {
	j := journal{owners: map[string]string{}, next: map[string]int64{}, committed: map[string]int64{}}
	for line := range strings.Lines(text[:strings.LastIndexByte(text, '\n')+1]) {
		if err := j.apply(line); err != nil {
			return j, fmt.Errorf("%s: %w", strings.TrimSpace(line), err)
		}
	}
	return j, nil
}

func (j *journal) apply(line string) error {
	var member, event, partition string
	var offset int64
	if _, err := fmt.Sscan(line, &member, &event, &partition, &offset); err != nil {
		return err
	}
	switch owner := j.owners[partition]; {
	case event == "assigned" && owner == "":
		j.owners[partition] = member
		j.changes++
	case event == "committed":
		j.committed[partition] = max(j.committed[partition], offset)
	case event == "assigned" || owner != member:
		return fmt.Errorf("the owner is %q", owner)
	case event == "revoked":
		delete(j.owners, partition)
		j.changes++
	case event == "lost":
		return fmt.Errorf("%s was fenced", member)
	case offset < j.committed[partition]:
		return fmt.Errorf("offset %d was committed", j.committed[partition])
	case offset > j.next[partition]:
		return fmt.Errorf("offset %d was skipped", j.next[partition])
	default:
		j.next[partition] = max(j.next[partition], offset+1)
	}
	return nil
}
