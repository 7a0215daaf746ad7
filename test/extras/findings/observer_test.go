//go:build kafka && full

package findings

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/client"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// mode is the way in which a kcoord knows the groups.
type mode string

const (
	watched     mode = "watched"
	polled      mode = "polled"
	coordinated mode = "coordinated"
)

// trimmedTopic returns the topic that loses records in an accident.
func (m mode) trimmedTopic() string { return "trimmed-" + string(m) }

// observer reads a kcoord's metrics, log and admin API.
type observer struct {
	site  *site
	mode  mode
	route *route
	node  *rig.Node
	conn  *grpc.ClientConn

	latest    atomic.Pointer[scrape]
	reported  sync.Map       // the values that isNew has seen
	reporting sync.WaitGroup // a report may wait for the broker, and must not delay the next scrape
}

func (o *observer) String() string { return fmt.Sprintf("Kafka %s, %s", o.site.version, o.mode) }

// start starts the kcoord, and checks its statements until the test ends.
func (o *observer) start() {
	t := o.site.t
	o.node.Start()
	o.node.AwaitReady()
	conn, err := client.Dial(o.node.Settings["admin"], client.Credentials{})
	rig.Check(t, err)
	t.Cleanup(func() { conn.Close() })
	o.conn = conn
	rig.Await(t, "the first read of the broker's groups", func() bool {
		page, err := o.scrape()
		return err == nil && page.values["kcoord_watch_complete"] == 1
	})
	t.Cleanup(o.reporting.Wait)
	every(t, 4*time.Second, o.checkMetrics)
	// A query of the history makes a watch poll, so it is rare. It may fail while the broker is away.
	every(t, time.Minute, func() { _ = o.checkHistory() })
}

// scrape is the content of /metrics.
type scrape struct {
	values   map[string]float64  // by name with labels
	findings map[string][]string // the kinds by group
	hasLag   map[string]bool     // by group
}

var groupSeries = regexp.MustCompile(`^(\w+)\{consumergroup="([^"]+)",\w+="([^"]+)"`)

func (o *observer) scrape() (*scrape, error) {
	text, err := o.node.Metrics()
	if err != nil {
		return nil, err
	}
	page := &scrape{values: map[string]float64{}, findings: map[string][]string{}, hasLag: map[string]bool{}}
	for line := range strings.SplitSeq(text, "\n") {
		series, sample, _ := strings.Cut(line, " ")
		if value, err := strconv.ParseFloat(sample, 64); err == nil {
			page.values[series] = value
		}
		match := groupSeries.FindStringSubmatch(series)
		if match == nil {
			continue
		}
		switch name, group, label := match[1], match[2], match[3]; name {
		case "kcoord_group_findings":
			page.findings[group] = append(page.findings[group], label)
		case "kafka_consumergroup_lag_sum":
			page.hasLag[group] = true
		}
	}
	o.latest.Store(page)
	return page, nil
}

// warning is the log line of an accident.
type warning struct{ Level, Group, Kind, Finding, Next string }

// warnings returns the log lines of accidents by group.
func (o *observer) warnings() map[string][]warning {
	byGroup := map[string][]warning{}
	for line := range strings.Lines(o.node.Log()) {
		var w warning
		if strings.Contains(line, `"kind":`) && json.Unmarshal([]byte(line), &w) == nil && slices.Contains(accidentKinds, w.Kind) {
			byGroup[w.Group] = append(byGroup[w.Group], w)
		}
	}
	return byGroup
}

func (o *observer) listGroups() (map[string]*adminpb.ListedGroup, error) {
	ctx, cancel := context.WithTimeout(o.site.t.Context(), time.Minute)
	defer cancel()
	resp, err := adminpb.NewGroupsClient(o.conn).ListGroups(ctx, &adminpb.ListGroupsRequest{Lag: true, RecentLag: true, Broker: true})
	groups := map[string]*adminpb.ListedGroup{}
	for _, g := range slices.Concat(resp.GetGroups(), resp.GetBrokerGroups()) {
		groups[g.GetGroup()] = g
	}
	return groups, err
}

// findingOf returns nil if the group has no finding of the kind.
func findingOf(g *adminpb.ListedGroup, kind string) *adminpb.Finding {
	for _, f := range g.GetFindings() {
		if f.GetKind() == kind {
			return f
		}
	}
	return nil
}

func (o *observer) history(group string) ([]*adminpb.GroupEvent, error) {
	ctx, cancel := context.WithTimeout(o.site.t.Context(), time.Minute)
	defer cancel()
	resp, err := adminpb.NewHistoryClient(o.conn).ListGroupEvents(ctx, &adminpb.ListGroupEventsRequest{Group: group})
	return resp.GetEvents(), err
}

// formatHistory returns the latest events of a group, one in each line.
func (o *observer) formatHistory(group string) string {
	events, err := o.history(group)
	if err != nil {
		return "the history is unknown: " + err.Error()
	}
	var lines []string
	for _, e := range events[max(0, len(events)-20):] {
		lines = append(lines, formatEvent(e))
	}
	return strings.Join(lines, "\n")
}

func formatEvent(e *adminpb.GroupEvent) string {
	return formatTime(time.UnixMilli(e.GetAtMs())) + " " + e.String()
}
