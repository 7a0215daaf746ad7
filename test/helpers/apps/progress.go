package apps

import (
	"fmt"
	"strings"
)

// Committed reads the output of an application that has all partitions of its input. It returns the offset that the application had
// reached in each at its last commit. It fails if the application has skipped a record, or has lost a commit.
func Committed(output string, partitions int) ([]int64, error) {
	next, committed := make([]int64, partitions), make([]int64, partitions)
	for line := range strings.Lines(output) {
		var p int
		var offset int64
		if _, err := fmt.Sscanf(line, "read %d %d\n", &p, &offset); err == nil && strings.HasSuffix(line, "\n") {
			if offset > next[p] {
				return nil, fmt.Errorf("it has skipped from %d to %d in partition %d", next[p], offset, p)
			}
			if offset < committed[p] {
				return nil, fmt.Errorf("it has read offset %d of partition %d again, although it has committed %d", offset, p, committed[p])
			}
			next[p] = offset + 1
		} else if line == "committed\n" {
			copy(committed, next)
		}
	}
	return committed, nil
}
