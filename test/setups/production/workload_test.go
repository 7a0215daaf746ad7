//go:build linux && kafka && full

package production

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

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
	w := &workload{t: t, invoices: txnworker.Topic{Broker: string(s.direct()), Name: "invoices", Partitions: partitions}}
	orders := w.invoices
	orders.Name = "orders"
	for _, topic := range []txnworker.Topic{orders, w.invoices} {
		rig.Retry(t, "the topic "+topic.Name, func() error { return topic.Create(t.Context(), int32(len(s.machines))) })
	}
	grantRights(t, s)

	w.startOrders(s)
	billing, reports := describeApps(s)
	w.billing, w.reports = rig.Background(t, "billing", billing.Command(t)), rig.Background(t, "reports", reports.Command(t))
	w.awaitProgress()
	return w
}

func grantRights(t *testing.T, s *site) {
	rights := kadm.NewACLs().Allow("User:"+user).Topics("orders", "invoices").Groups("billing", "reports").TransactionalIDs("billing").
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead, kadm.OpWrite)
	_, err := kadm.NewClient(s.direct().Franz(t)).CreateACLs(t.Context(), rights)
	rig.Check(t, err)
	for _, m := range s.machines {
		client := kadm.NewClient(rig.Address(m.host() + ":9091").Franz(t))
		rig.Await(t, "the rights at "+m.name, func() bool {
			found, err := client.DescribeACLs(t.Context(), kadm.NewACLs().Allow("User:"+user).AllowHosts().TransactionalIDs().
				ResourcePatternType(kadm.ACLPatternAny).Operations(kadm.OpAny))
			return err == nil && len(found[0].Described) > 0
		})
	}
}

// startOrders writes an order to each partition, five times a second.
func (w *workload) startOrders(s *site) {
	file, bootstrap := filepath.Join(s.keys, user+".pem"), s.addresses(s.listeners[0])
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM([]byte(read(w.t, filepath.Join(s.keys, "ca.crt"))))
	options := []kgo.Opt{kgo.SeedBrokers(bootstrap...), kgo.UnknownTopicRetries(-1), kgo.DialTLSConfig(config)}
	if s.listeners[0].protocol == "SSL" {
		certificate, err := tls.LoadX509KeyPair(file, file)
		rig.Check(w.t, err)
		config.Certificates = []tls.Certificate{certificate}
	} else {
		options = append(options, kgo.SASL(scram.Auth{User: user, Pass: user}.AsSha512Mechanism()))
	}
	client := rig.Address(bootstrap[0]).Franz(w.t, options...)
	w.stopOrders = rig.InBackground(w.t, func(ctx context.Context) {
		for tick := time.Tick(200 * time.Millisecond); ctx.Err() == nil; <-tick {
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
			if done := w.committedBy(name, app.Log()); slices.Min(done[:]) < count {
				return fmt.Errorf("it has committed %v of %d orders", done, count)
			}
			return nil
		})
	}
}

// committedBy returns the offsets that an application had reached at its last commit. It fails the test if the
// application has skipped an order, or has lost a commit.
func (w *workload) committedBy(name, log string) (committed [partitions]int64) {
	var next [partitions]int64
	for line := range strings.Lines(log) {
		var p int
		var offset int64
		if _, err := fmt.Sscanf(line, "read %d %d\n", &p, &offset); err == nil && strings.HasSuffix(line, "\n") {
			if offset > next[p] {
				w.t.Fatalf("%s has skipped from %d to %d in partition %d", name, next[p], offset, p)
			}
			if offset < committed[p] {
				w.t.Fatalf("%s has read offset %d of partition %d again, although it has committed %d", name, offset, p, committed[p])
			}
			next[p] = offset + 1
		} else if line == "committed\n" {
			committed = next
		}
	}
	return committed
}

// finish lets the applications reach the last order, and checks that each order has one invoice.
func (w *workload) finish() {
	w.stopOrders()
	w.awaitProgress()
	w.billing.Kill()
	rig.Check(w.t, w.invoices.Check(w.t.Context(), slices.Repeat([]int64{w.orders.Load()}, partitions)))
}
