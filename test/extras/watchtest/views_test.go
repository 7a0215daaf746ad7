//go:build kafka

package watchtest

import (
	"encoding/json"
	"fmt"
	"html"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// answer is the lag and the findings of a group. The zero value means that a view does not show the group.
type answer struct {
	lag      string // as on the page: "6", "6+" if some partitions are unknown, or unknownLag
	findings string // the kinds in alphabetical order, with spaces between them
}

// unknownLag means that some partitions are unknown, and that no other one has lag.
const unknownLag = "–"

func (a answer) String() string {
	if a == (answer{}) {
		return "nothing"
	}
	return fmt.Sprintf("lag %s and findings [%s]", a.lag, a.findings)
}

func formatLag(records int64, isPartial bool) string {
	switch {
	case !isPartial:
		return fmt.Sprint(records)
	case records == 0:
		return unknownLag
	}
	return fmt.Sprint(records, "+")
}

func formatKinds(kinds []string) string {
	return strings.Join(slices.Sorted(slices.Values(kinds)), " ")
}

func formatFindings(findings []*adminpb.Finding) string {
	var kinds []string
	for _, f := range findings {
		kinds = append(kinds, f.GetKind())
	}
	return formatKinds(kinds)
}

// views are the places in which an operator sees groups. Each function returns the answers by group id.
var views = map[string]func(t *testing.T, n *rig.Node, ids []string) map[string]answer{
	"groups list": readList, "groups describe": readDescriptions, "front page": readFrontPage, "group page": readGroupPages, "metrics": readMetrics,
}

// runJSON runs a command that must succeed, and decodes its output.
func runJSON(t *testing.T, n *rig.Node, resp proto.Message, args ...string) {
	t.Helper()
	out := run(t, n, append(args, "-o", "json")...)
	var first json.RawMessage // warnings follow
	rig.Check(t, json.NewDecoder(strings.NewReader(out)).Decode(&first))
	rig.Check(t, protojson.Unmarshal(first, resp))
}

func readList(t *testing.T, n *rig.Node, _ []string) map[string]answer {
	var resp adminpb.ListGroupsResponse
	runJSON(t, n, &resp, "groups", "list")
	answers := map[string]answer{}
	for _, g := range slices.Concat(resp.GetGroups(), resp.GetBrokerGroups()) {
		isPartial := g.Lag == nil || g.GetUncommittedPartitions() > 0 || g.GetUnknownPartitions() > 0
		answers[g.GetGroup()] = answer{formatLag(g.GetLag(), isPartial), formatFindings(g.GetFindings())}
	}
	return answers
}

// readDescriptions adds up the partitions, because the command prints no sum. It assumes that none of them is empty.
func readDescriptions(t *testing.T, n *rig.Node, ids []string) map[string]answer {
	var resp adminpb.DescribeGroupsResponse
	runJSON(t, n, &resp, append([]string{"groups", "describe"}, ids...)...)
	answers := map[string]answer{}
	for _, g := range resp.GetGroups() {
		partitions := slices.Concat(g.GetOffsets(), g.GetUncommitted())
		records, isPartial := int64(0), len(partitions) == 0
		for _, p := range partitions {
			if p.Lag == nil || p.GetLag() < 0 { // an offset beyond the end has a negative lag
				isPartial = true
			} else {
				records += p.GetLag()
			}
		}
		answers[g.GetGroup()] = answer{formatLag(records, isPartial), formatFindings(g.GetFindings())}
	}
	return answers
}

var (
	groupRow     = regexp.MustCompile(`(?s)<tr data-key="group\?id=([^"]+)">(.*?)<td class="num">(.*?)</td>`)
	groupSummary = regexp.MustCompile(`(?s)<dt>State</dt>(.*?)<dt>Lag</dt><dd>(.*?)</dd>`)
	findingBadge = regexp.MustCompile(`title="The group [^"]*">(.*?)</span>`)
)

func readFrontPage(t *testing.T, n *rig.Node, _ []string) map[string]answer {
	page, err := n.Page("/?wait=true") // otherwise the page leaves out its slow parts
	rig.Check(t, err)
	answers := map[string]answer{}
	for _, row := range groupRow.FindAllStringSubmatch(page, -1) {
		answers[row[1]] = parseHTML(row[2], row[3])
	}
	return answers
}

// readGroupPages opens all pages at once, because each may wait for a poll.
func readGroupPages(t *testing.T, n *rig.Node, ids []string) map[string]answer {
	pages, errs := make([]string, len(ids)), make([]error, len(ids))
	var loading sync.WaitGroup
	for i, id := range ids {
		loading.Go(func() { pages[i], errs[i] = n.Page("/group?wait=true&id=" + id) })
	}
	loading.Wait()
	answers := map[string]answer{}
	for i, id := range ids {
		rig.Check(t, errs[i])
		if summary := groupSummary.FindStringSubmatch(pages[i]); summary != nil {
			answers[id] = parseHTML(summary[1], summary[2])
		}
	}
	return answers
}

func parseHTML(badges, lag string) answer {
	var kinds []string
	for _, badge := range findingBadge.FindAllStringSubmatch(badges, -1) {
		kinds = append(kinds, strings.ReplaceAll(badge[1], " ", "-"))
	}
	return answer{html.UnescapeString(lag), formatKinds(kinds)}
}

// groupSeries matches a metric's name, the group, the value of the next label if there is one, and the sample.
var groupSeries = regexp.MustCompile(`(?m)^(\w+)\{consumergroup="([^"]+)"(?:,\w+="([^"]+)")?.*\} (.+)$`)

func readMetrics(t *testing.T, n *rig.Node, _ []string) map[string]answer {
	page, err := n.Metrics()
	rig.Check(t, err)
	lags, isPartial, kinds := map[string]int64{}, map[string]bool{}, map[string][]string{}
	answers := map[string]answer{}
	for _, series := range groupSeries.FindAllStringSubmatch(page, -1) {
		metric, id, label, sample := series[1], series[2], series[3], series[4]
		switch metric {
		case "kafka_consumergroup_lag_sum":
			records, err := strconv.ParseInt(sample, 10, 64)
			rig.Check(t, err)
			lags[id] += records
		case "kcoord_group_lag_unknown_partitions":
			isPartial[id] = true
		case "kcoord_group_findings":
			kinds[id] = append(kinds[id], label)
		}
		records, hasSum := lags[id]
		answers[id] = answer{formatLag(records, isPartial[id] || !hasSum), formatKinds(kinds[id])}
	}
	return answers
}
