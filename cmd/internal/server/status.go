package server

import (
	"context"
	"net"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/controller"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/health"
)

// statusReader returns a reader of the problems that need an operator's attention, on this node and on the others.
func (s *server) statusReader(a *admin.Server) health.Reader {
	r := health.Reader{API: cli.NewAPI(a.Reader()), Hanging: &s.hanging}
	if s.quorum != nil {
		r.AskNode = s.quorum.askNode
	}
	return r
}

// askNode returns the condition of another node.
func (q *quorumNode) askNode(ctx context.Context, address string) (*adminpb.NodeCondition, error) {
	conn, err := admin.DialLeader(func(ctx context.Context) (net.Conn, error) { return q.dial(ctx, address, controller.Admin) }) // works for followers too
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	node, err := adminpb.NewNodeClient(conn).DescribeNode(ctx, &adminpb.DescribeNodeRequest{Condition: true})
	return node.GetCondition(), err
}

const (
	// Metrics scrapes reuse a status for at least attentionReuse. They wait at most attentionTimeout for a new one.
	attentionReuse   = 10 * time.Second
	attentionTimeout = 500 * time.Millisecond
)

var descNeedsAttention = desc("kcoord_needs_attention",
	"Problems of kcoord itself on this node, by their kind in `kcoord status`. The kind `unknown` counts the causes that keep the node from checking everything.", "kind", "severe")

// attentionMetrics exports this node's status as a metric. It leaves out groups and transactions, which have their own metrics,
// and other nodes, which are scraped separately.
type attentionMetrics struct{ recent *health.Recent }

func newAttentionMetrics(a *admin.Server) attentionMetrics {
	return attentionMetrics{&health.Recent{Reader: health.Reader{API: cli.NewAPI(a.Reader()), SkipsLists: true}, MinReuse: attentionReuse}}
}

// Describe implements prometheus.Collector.
func (attentionMetrics) Describe(ch chan<- *prometheus.Desc) { ch <- descNeedsAttention }

// Collect implements prometheus.Collector.
func (m attentionMetrics) Collect(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), attentionTimeout)
	defer cancel()
	type series struct {
		kind     string
		isSevere bool
	}
	status := m.recent.GetOrPrevious(ctx)
	counts := map[series]int{{kind: "unknown"}: len(status.GetUnknown())}
	if status == nil {
		counts[series{kind: "unknown"}] = 1
	}
	for _, p := range status.GetAttention() {
		counts[series{p.GetKind(), p.GetSevere()}]++
	}
	for s, n := range counts {
		ch <- prometheus.MustNewConstMetric(descNeedsAttention, prometheus.GaugeValue, float64(n), s.kind, strconv.FormatBool(s.isSevere))
	}
}
