//go:build kafka && full

package findings

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	partitions = 2
	orders     = "orders"
	payments   = "payments"
	replayed   = "replayed" // its records have event times of two days ago
)

// site is a broker with its kcoords and applications.
type site struct {
	t            *testing.T
	version      string
	broker       *rig.Broker
	java, python *host
	// origin leads to the cluster from which MirrorMaker copies.
	direct, gateway, origin *route
	observers               []*observer
	apps                    []*app

	step   atomic.Pointer[string] // the latest one
	outage excuse
}

// route is an address to which applications connect.
type route struct {
	name, address string
	client        *kgo.Client
	admin         *kadm.Client
	fedTopics     []string
}

func newRoute(t *testing.T, name string, address rig.Address) *route {
	client := address.Franz(t)
	return &route{name: name, address: string(address), client: client, admin: kadm.NewClient(client)}
}

func startSite(t *testing.T, version string) *site {
	kafka := rig.NewSecured(t, 1, rig.Settings{
		"offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3", "auto.create.topics.enable": "false",
		"broker.session.timeout.ms": "120000", // otherwise the controller fences the only broker some time after its pause
	})
	b := kafka.Brokers[0]
	b.ClassPath = rig.Jars(t, version)
	s := &site{t: t, version: version, broker: b, java: startJava(t), python: startPython(t)}
	s.announce("start of the broker")
	b.Start()
	s.direct = newRoute(t, "direct", rig.Address(b.Client.Address))
	rig.Retry(t, "the offsets topic", func() error {
		_, err := s.direct.admin.FetchOffsets(t.Context(), "any")
		return err
	})

	gateway := rig.NewGateway(b, nil)
	s.gateway, s.origin = newRoute(t, "gateway", gateway.Address), newRoute(t, "origin", rig.Dev(t).Direct)
	s.observers = []*observer{
		{site: s, mode: watched, route: s.direct, node: rig.NewWatch(b, nil)},
		{site: s, mode: polled, route: s.direct, node: s.newPollingWatch(kafka)},
		{site: s, mode: coordinated, route: s.gateway, node: gateway},
	}
	s.createTopics(s.origin, orders)
	s.createTopics(s.direct, orders, payments, replayed, watched.trimmedTopic(), polled.trimmedTopic(), coordinated.trimmedTopic())
	every(t, 2*time.Second, func() { s.produce(4) })
	return s
}

// newPollingWatch returns a watch whose account may read all topics except __consumer_offsets.
func (s *site) newPollingWatch(kafka *rig.Secured) *rig.Node {
	const user, all = "limited", kmsg.ACLOperationAll
	denied, err := s.direct.admin.CreateACLs(s.t.Context(),
		kadm.NewACLs().Deny("User:"+user).Topics("__consumer_offsets").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead))
	rig.Check(s.t, err)
	rig.Check(s.t, denied[0].Err)
	kafka.Grant(s.t, user, rig.OnGroup("*", all), rig.OnTopic("*", all), rig.OnTransaction("*", all), rig.OnCluster(all))
	return rig.NewWatch(s.broker, s.broker.Login("PLAIN", user))
}

func (s *site) createTopics(r *route, topics ...string) {
	created, err := r.admin.CreateTopics(s.t.Context(), partitions, 1, nil, topics...)
	rig.Check(s.t, err)
	rig.Check(s.t, created.Error())
	r.fedTopics = topics
}

// produce sends records to each partition. The client buffers them while the broker is away.
func (s *site) produce(perPartition int) {
	for _, r := range []*route{s.direct, s.origin} {
		for _, topic := range r.fedTopics {
			at := time.Now()
			if topic == replayed {
				at = at.Add(-48 * time.Hour)
			}
			for i := range perPartition * partitions {
				record := &kgo.Record{Topic: topic, Partition: int32(i % partitions), Value: fmt.Append(nil, i%8), Timestamp: at}
				r.client.Produce(s.t.Context(), record, nil)
			}
		}
	}
}

// announce logs a step, and keeps it for the reports of false findings.
func (s *site) announce(step string) {
	text := step + " at " + formatTime(time.Now())
	s.step.Store(&text)
	s.t.Logf("Kafka %s: %s", s.version, text)
}
