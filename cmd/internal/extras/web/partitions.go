package web

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// partition is a row of the table of offsets.
type partition struct {
	*adminpb.PartitionOffset
	Member *adminpb.Member // nil if it is not assigned
}

// lagSum is the lag of several partitions.
type lagSum struct {
	Partitions int
	lag.Sum
}

// add adds a partition to the sum. areEndsUnknown means that the end offsets of some partitions could not be read.
func (s *lagSum) add(o *adminpb.PartitionOffset, areEndsUnknown bool) {
	s.Partitions++
	hasRecordsButNoLag := o.Lag == nil && o.GetEndOffset() > o.GetStartOffset()
	lacksEnd := o.EndOffset == nil && areEndsUnknown
	isUnknown := o.GetLag() < 0 || hasRecordsButNoLag || lacksEnd
	s.Add(lag.Reported(o.Lag, o.LagSeconds), isUnknown && !o.GetUnsubscribed())
}

// topic has the totals of all partitions of a topic, and the rows of those on the current page.
type topic struct {
	lagSum
	Name string
	Rows []partition
}

// offsetTables shows the offsets of a group.
type offsetTables struct {
	Total        lagSum
	Topics       paged[*topic]
	Shown        []*topic // the topics that have rows on this page
	Pager        pager    // divides the partition rows into pages
	Sort         string   // the order of the rows: name, lag or seconds
	HasMetadata  bool     // an offset on this page was committed with metadata
	IsReadDenied bool     // kcoord lacks the right to read some topics, so their markers and aborted records count as lag
}

func (g *groupView) offsetTables() *offsetTables {
	readers := map[entity.TopicPartition]*adminpb.Member{}
	for _, m := range g.Group.GetMembers() {
		for _, t := range m.GetAssignment() {
			for _, p := range t.GetPartitions() {
				readers[entity.PartitionOf(t.GetTopic(), p)] = m
			}
		}
	}
	var (
		tables offsetTables
		rows   []partition
		topics []*topic
		byName = map[string]*topic{}
	)
	for _, o := range slices.Concat(g.Group.GetOffsets(), g.Group.GetUncommitted()) {
		rows = append(rows, partition{o, readers[entity.PartitionOf(o.GetTopic(), o.GetPartition())]})
		if byName[o.GetTopic()] == nil {
			byName[o.GetTopic()] = &topic{Name: o.GetTopic()}
			topics = append(topics, byName[o.GetTopic()])
		}
		byName[o.GetTopic()].add(o, g.Group.GetEndsUnknown() != "")
		tables.Total.add(o, g.Group.GetEndsUnknown() != "")
		tables.IsReadDenied = tables.IsReadDenied || o.GetReadDenied()
	}
	filter := strings.ToLower(g.typed("filter"))
	rows = slices.DeleteFunc(rows, func(p partition) bool { return !p.matches(filter) })
	tables.Sort = g.partitionOrder(len(rows))
	sortPartitions(rows, tables.Sort)
	page := pageOf(g.view, "partitions", rows, rowsPerPage)
	for _, row := range page.Items {
		tables.HasMetadata = tables.HasMetadata || row.GetMetadata() != ""
		t := byName[row.GetTopic()]
		if t.Rows = append(t.Rows, row); len(t.Rows) == 1 {
			tables.Shown = append(tables.Shown, t)
		}
	}
	slices.SortFunc(topics, func(a, b *topic) int {
		return cmp.Or(cmp.Compare(b.Records(), a.Records()), cmp.Compare(a.Name, b.Name))
	})
	tables.Topics, tables.Pager = pageOf(g.view, "topics", topics, topicsPerPage), page.pager
	return &tables
}

// matches reports whether the partition matches a filter, which must be in lower case. A number must equal the partition's
// number. Any other text must occur in the partition's name, or in its client's id or host.
func (p partition) matches(filter string) bool {
	if number, err := strconv.Atoi(filter); err == nil {
		return number == int(p.GetPartition())
	}
	names := fmt.Sprintf("%s-%d %s %s", p.GetTopic(), p.GetPartition(), p.Member.GetClientId(), p.Member.GetClientHost())
	return strings.Contains(strings.ToLower(names), filter)
}

func (g *groupView) partitionOrder(rows int) string {
	switch chosen := g.Param("sort"); {
	case chosen == "name", chosen == "lag", chosen == "seconds":
		return chosen
	case rows > rowsPerPage: // put the partitions with the most lag on the first page
		return "lag"
	}
	return "name"
}

func sortPartitions(rows []partition, order string) {
	slices.SortFunc(rows, func(a, b partition) int {
		byName := cmp.Or(cmp.Compare(a.GetTopic(), b.GetTopic()), cmp.Compare(a.GetPartition(), b.GetPartition()))
		switch order {
		case "lag":
			return cmp.Or(cmp.Compare(b.GetLag(), a.GetLag()), byName)
		case "seconds":
			return cmp.Or(cmp.Compare(b.GetLagSeconds(), a.GetLagSeconds()), byName)
		}
		return byName
	})
}

// Unassigned describes the first few topics that have unread records in unassigned partitions.
func (g *groupView) Unassigned() []cli.Unassigned {
	all := cli.UnassignedOf(g.Group)
	for i := range all {
		all[i].Command = g.Advice(all[i].Command)
	}
	return all[:min(len(all), topicsPerPage)]
}
