//go:build linux && kafka && full

package production

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/apps"
	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/txnworker"
)

const (
	partitions = 3
	user       = "shop" // of all applications
)

// workload is a producer of orders, and the two applications of the page. They know only the brokers' own addresses,
// and nothing restarts them.
type workload struct {
	t                *testing.T
	invoices         txnworker.Topic
	billing, reports *rig.Process
	orders           atomic.Int64 // in each partition
	stopOrders       func()
}

// describeApps returns the exactly-once application and the plain consumer.
func describeApps(s *site) (billing, reports apps.App) {
	first, last := s.listeners[0], s.listeners[len(s.listeners)-1]
	billing = apps.App{
		Library: "java", Kind: apps.Copy, Name: "billing", Bootstrap: s.addresses(first), Input: "orders", Output: "invoices",
		Settings: first.javaLogin("common.", user, s.keys),
	}
	reports = apps.App{
		Library: "librdkafka", Kind: "classic", Name: "reports", Bootstrap: s.addresses(last), Input: "orders", Settings: last.librdkafkaLogin(user, s.keys),
	}
	return billing, reports
}

func startWorkload(t *testing.T, s *site) *workload {
	w := &workload{t: t, invoices: txnworker.Topic{
		Broker: s.addresses(s.listeners[0])[0], Name: "invoices", Partitions: partitions, Login: s.listeners[0].franzLogin(t, "admin", s.keys),
	}}
	s.createTopic("orders")
	s.createTopic("invoices")
	grantRights(t, s)

	w.startOrders(s)
	billing, reports := describeApps(s)
	w.billing, w.reports = rig.Background(t, "billing", billing.Command(t)), rig.Background(t, "reports", reports.Command(t))
	w.awaitProgress()
	return w
}

// createTopic lets Kafka choose the brokers.
func (s *site) createTopic(name string) {
	rig.Retry(s.t, "the topic "+name, func() error {
		_, err := s.admin.CreateTopic(s.t.Context(), partitions, 3, nil, name)
		if errors.Is(err, kerr.TopicAlreadyExists) { // an earlier attempt has lost its response
			return nil
		}
		return err
	})
}

func grantRights(t *testing.T, s *site) {
	rights := kadm.NewACLs().Allow("User:"+user).Topics("orders", "invoices").Groups("billing", "reports").TransactionalIDs("billing").
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead, kadm.OpWrite)
	_, err := s.admin.CreateACLs(t.Context(), rights)
	rig.Check(t, err)
	client, request := s.connect("admin"), kmsg.NewPtrDescribeACLsRequest()
	request.ResourceType, request.ResourcePatternType = kmsg.ACLResourceTypeTransactionalId, kmsg.ACLResourcePatternTypeAny
	request.Principal, request.Operation, request.PermissionType = new("User:"+user), kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	for _, m := range s.existing {
		rig.Await(t, "the rights at "+m.name, func() bool {
			found, err := request.RequestWith(t.Context(), client.Broker(int(m.id)))
			return err == nil && len(found.Resources) > 0
		})
	}
}

// startOrders writes an order to each partition 40 times a second, so that a restart meets requests in flight.
func (w *workload) startOrders(s *site) {
	client := s.connect(user)
	w.stopOrders = rig.InBackground(w.t, func(ctx context.Context) {
		for tick := time.Tick(25 * time.Millisecond); ctx.Err() == nil; <-tick {
			for p := range int32(partitions) {
				client.Produce(w.t.Context(), &kgo.Record{Topic: "orders", Partition: p}, func(_ *kgo.Record, err error) {
					if err != nil && w.t.Context().Err() == nil {
						w.t.Errorf("writing an order: %v", err)
					}
				})
			}
			w.orders.Add(1)
		}
	})
}

// awaitProgress waits until both applications have read the orders so far, and have committed since.
func (w *workload) awaitProgress() {
	w.t.Helper()
	count := max(1, w.orders.Load())
	for name, app := range map[string]*rig.Process{"billing": w.billing, "reports": w.reports} {
		rig.Retry(w.t, name+" to commit", func() error {
			if !app.Runs() {
				w.t.Fatalf("%s has exited", name)
			}
			done, err := apps.Committed(app.Log(), partitions)
			if err != nil {
				w.t.Fatalf("%s: %v", name, err)
			}
			if slices.Min(done) < count {
				return fmt.Errorf("it has committed %v of %d orders", done, count)
			}
			return nil
		})
	}
}

// expectNoRepeat fails the test if an application reads an order twice while do runs. Otherwise an application may read again
// what it has not committed, for example after a rebalance.
func (w *workload) expectNoRepeat(do func()) {
	w.awaitProgress()
	starts := map[*rig.Process]int{w.billing: len(w.billing.Log()), w.reports: len(w.reports.Log())}
	do()
	w.awaitProgress()
	for name, app := range map[string]*rig.Process{"billing": w.billing, "reports": w.reports} {
		seen := map[string]bool{}
		for line := range strings.Lines(app.Log()[starts[app]:]) {
			if strings.HasPrefix(line, "error: ") {
				w.t.Logf("%s: %s", name, line)
			}
			if strings.HasPrefix(line, "read ") && seen[line] {
				w.t.Errorf("%s has repeated: %s", name, line)
				break
			}
			seen[line] = true
		}
	}
}

// finish lets the applications reach the last order, and checks that each order has one invoice.
func (w *workload) finish() {
	w.stopOrders()
	w.awaitProgress()
	w.billing.Kill()
	rig.Check(w.t, w.invoices.Check(w.t.Context(), slices.Repeat([]int64{w.orders.Load()}, partitions)))
}
