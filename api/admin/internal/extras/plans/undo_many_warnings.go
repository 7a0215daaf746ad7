package plans

import (
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/text/table"
)

func choiceWarnings(req *RestoreMany, c restore.Choice) (warnings []string) {
	name := func(batches []*restore.Batch) string {
		return table.List(batches, len(batches), 5, func(b *restore.Batch) string {
			return fmt.Sprintf("%s at %s", groupNames(b.Groups()), inspect.FormatEventTime(b.First()))
		})
	}
	if req.Since.IsZero() && len(c.Batches) == 1 && !c.Batches[0].IsExact() {
		warnings = append(warnings, "only their times suggest that these changes belong to one command: check the groups, or choose the changes with --since and --until")
	}
	if len(c.Nearby) > 0 {
		since := slices.MinFunc([]time.Time{c.Nearby[0].First(), c.Batches[0].First()}, time.Time.Compare)
		warnings = append(warnings, fmt.Sprintf("the plan leaves out changes that may belong to the same command (%s): to include them, add --since %s",
			name(c.Nearby), inspect.FormatEventTime(since)))
	}
	if len(c.Later) > 0 {
		warnings = append(warnings, fmt.Sprintf("the plan does not reverse later changes of single groups (%s): to include them, add --since %s",
			name(c.Later), inspect.FormatEventTime(c.Batches[0].First())))
	}
	return warnings
}
