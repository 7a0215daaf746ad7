package versions

import (
	"strings"
	"testing"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

// TestProgressBar checks that the bar fits into 80 columns, shows the progress of records, and is full only at the end.
func TestProgressBar(t *testing.T) {
	var out strings.Builder
	b := &cli.ProgressBar{Out: &out}
	for _, tc := range []struct {
		r    *adminpb.Rewrite
		want string
	}{
		{&adminpb.Rewrite{UnderWay: true, Planned: 200, Rewritten: 40, Deleted: 10, Shards: 100, ShardsDone: 90}, "[#####...............]  25%  40 records rewritten, 10 deleted"},
		{&adminpb.Rewrite{UnderWay: true, Planned: 200, Rewritten: 300}, "[###################.]  99%  300 records rewritten, 0 deleted"},
		{&adminpb.Rewrite{Planned: 200, Rewritten: 199, Deleted: 1}, "[####################] 100%  199 records rewritten, 1 deleted"},
		{&adminpb.Rewrite{UnderWay: true, Shards: 4, ShardsDone: 1}, "[#####...............]  25%  0 records rewritten, 0 deleted"},
		{&adminpb.Rewrite{UnderWay: true, Planned: 2, Waiting: 1}, "[....................]   0%  waiting for transactions in 1 shard"},
		{&adminpb.Rewrite{UnderWay: true, Planned: 2, Problem: strings.Repeat("x", 99)}, "[....................]   0%  retrying: " + strings.Repeat("x", 39) + "…"},
	} {
		out.Reset()
		done, total := rewriteProgress(tc.r)
		b.Draw(done, total, "%s", formatRewrite(tc.r))
		if got := strings.TrimPrefix(out.String(), "\r\x1b[K"); got != tc.want || len([]rune(got)) > 79 {
			t.Errorf("%q, not %q", got, tc.want)
		}
	}
	out.Reset()
	b.Clear()
	if out.String() != "\r\x1b[K" {
		t.Errorf("clear printed %q", out.String())
	}
}
