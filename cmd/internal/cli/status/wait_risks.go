package status

import (
	"fmt"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/text/table"
)

// verdict returns the output of kcoord wait after the cluster has recovered from a broker's restart. It says "Ready" only if
// restarting the next broker stops no partition.
//
// Otherwise verdict lists the partitions at risk and returns an error, because waiting longer would not give them another
// replica. Two kinds of partitions cause no error: those of the topics in --allow-outage (the parameter allowed), and those with
// one replica, whose outage is intended.
func (w *waiter) verdict(allowed *cli.Selector) (text string, refusal error) {
	var lines, refused []string
	for _, risk := range []struct {
		topics     []*adminpb.TopicPartitions
		sentence   string
		isAccepted bool
	}{
		{w.risks.GetUnreplicated(), "The next restart may stop these partitions, which have one replica:", true},
		{w.risks.GetAtMinIsr(), "The next restart may stop writes to these partitions, whose min.insync.replicas needs all replicas:", false},
		{w.risks.GetUnknownMinIsr(), "kcoord's account needs DescribeConfigs to tell whether these partitions have a replica to spare:", false},
	} {
		if len(risk.topics) > 0 {
			lines = append(lines, risk.sentence)
		}
		for _, t := range risk.topics {
			lines = append(lines, fmt.Sprintf("  %s:%s", table.Plain(t.GetTopic()), cli.FormatRanges(t.GetPartitions())))
			if !risk.isAccepted && !allowed.Matches(t.GetTopic()) {
				refused = append(refused, table.Plain(t.GetTopic()))
			}
		}
	}
	if lines == nil && w.partitions > 0 {
		return "Ready: " + w.evidence(), nil
	}
	if refused != nil {
		refusal = cli.Refuse(fmt.Errorf("the next restart may stop writes to %s: give these topics a replica to spare, or go on with --allow-outage REGEXP",
			table.FirstNames(refused, 5)))
	}
	return strings.Join(append([]string{"Recovered: " + w.evidence()}, lines...), "\n"), refusal
}

// evidence describes the facts behind the verdict, such as "all replicas of 3 partitions are in sync".
func (w *waiter) evidence() string {
	text := "all replicas of " + count(w.partitions, "partition") + " are in sync"
	if w.partitions == 0 {
		text = "kcoord sees no partition whose replicas it could check"
	}
	switch {
	case w.voters == 1:
		text += ", and the only voter leads"
	case w.voters > 1:
		text += fmt.Sprintf(", and %d voters are up to date", w.voters)
	}
	return text + "."
}
