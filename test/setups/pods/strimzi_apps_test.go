//go:build helm && full && linux

package pods

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kcoord/kcoord/test/helpers/apps"
	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/txnworker"
)

const partitions = 3

var (
	billing = apps.App{Library: "java", Kind: apps.Copy, Name: "billing", Input: topic, Output: "invoices"}
	reports = apps.App{Library: "librdkafka", Kind: "classic", Name: "reports", Input: topic}
)

// shop is a producer of orders, the exactly-once application billing inside Kubernetes, and the consumer reports outside.
type shop struct {
	s               *strimzi
	login           login
	inside, outside link
	running         map[string]*rig.Process  // by name
	orders          atomic.Int64             // in each partition
	invoices        [partitions]atomic.Int64 // the committed ones
	stopOrders      func()
}

// newShop starts the orders, but no application.
func newShop(s *strimzi) *shop {
	w := &shop{s: s, login: s.newLogin("shop"), inside: s.network.connect(-1), outside: s.network.connect(-2), running: map[string]*rig.Process{}}
	ip(s.t, "-n %s route delete default", w.outside.name)
	ip(s.t, "-n %s route add %s.0/24 via %s", w.outside.name, balancers, router)
	for _, resource := range []kmsg.ACLResourceType{kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup, kmsg.ACLResourceTypeTransactionalId} {
		rule := acl{Operations: []kmsg.ACLOperation{kmsg.ACLOperationAll}}
		rule.Resource.Type, rule.Resource.Name = resource, "*"
		s.grant("shop", rule)
	}
	s.brokers[0].CreateTopic(billing.Input, partitions, 3)
	s.brokers[0].CreateTopic(billing.Output, partitions, 3)

	client := s.brokers[0].Direct.Franz(s.t, append(rig.FranzRetries(), kgo.ConsumeTopics(billing.Output), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	rig.InBackground(s.t, func(ctx context.Context) {
		for ctx.Err() == nil {
			client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { w.invoices[r.Partition].Add(1) })
		}
	})
	w.stopOrders = rig.InBackground(s.t, func(ctx context.Context) {
		for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
			var records []*kgo.Record
			for p := range int32(partitions) {
				records = append(records, &kgo.Record{Topic: topic, Partition: p})
			}
			if err := client.ProduceSync(s.t.Context(), records...).FirstErr(); err != nil && s.t.Context().Err() == nil {
				s.t.Errorf("writing an order: %v", err)
			}
			w.orders.Add(1)
		}
	})
	return w
}

// start starts an application in a network, or starts it again. The argument authority is the file of its trust store.
func (w *shop) start(app apps.App, network link, authority string, servers ...string) {
	t := w.s.t
	w.s.logf("start %s with %v", app.Name, servers)
	w.running[app.Name].Kill()
	keys := filepath.Join(t.TempDir(), "user.pem")
	writeFile(t, keys, w.login.files["user.key"]+w.login.files["user.crt"], 0o600)
	settings := rig.Settings{"security.protocol": "SSL", "ssl.ca.location": authority, "ssl.key.location": keys, "ssl.certificate.location": keys}
	switch isJava := app.Library == "java"; {
	case isJava && w.s.hasSCRAM():
		settings = rig.Settings{"security.protocol": "SASL_SSL", "sasl.mechanism": "SCRAM-SHA-512", "sasl.jaas.config": w.login.files["sasl.jaas.config"]}
	case isJava:
		settings = rig.Settings{"security.protocol": "SSL", "ssl.keystore.type": "PEM", "ssl.keystore.location": keys}
	case w.s.hasSCRAM():
		settings = rig.Settings{
			"security.protocol": "SASL_SSL", "ssl.ca.location": authority,
			"sasl.mechanism": "SCRAM-SHA-512", "sasl.username": w.login.user, "sasl.password": w.login.files["password"],
		}
	}
	app.Bootstrap, app.Settings = servers, rig.Settings{}
	if app.Library == "java" {
		settings["ssl.truststore.type"], settings["ssl.truststore.location"] = "PEM", authority
		app.Settings["consumer.group.instance.id"] = app.Name // its restart need not wait for the old session's end
	}
	for key, value := range settings {
		app.Settings["common."+key] = value
	}
	command := append([]string{"--net=/run/netns/" + network.name}, app.Command(t).Args...)
	w.running[app.Name] = rig.Background(t, app.Name, exec.Command("nsenter", command...))
}

// awaitProgress waits until the applications have committed orders that are written after the call.
func (w *shop) awaitProgress() {
	w.s.t.Helper()
	w.awaitOffset(w.orders.Load() + 2)
}

func (w *shop) awaitOffset(want int64) {
	t := w.s.t
	t.Helper()
	for name, app := range w.running {
		w.s.retry(name+" to commit", func() (err error) {
			if !app.Runs() {
				t.Fatalf("%s has exited", name)
			}
			done := []int64{w.invoices[0].Load(), w.invoices[1].Load(), w.invoices[2].Load()}
			if name == reports.Name {
				done, err = apps.Committed(app.Log(), partitions)
				rig.Check(t, err)
			}
			if slices.Min(done) < want {
				return fmt.Errorf("it has committed %v of %d orders", done, want)
			}
			return nil
		})
	}
	w.s.logf("the applications have committed %d orders", want)
}

// finish checks that reports has read each order once, and that each order has one invoice.
func (w *shop) finish() {
	t := w.s.t
	w.stopOrders()
	count := w.orders.Load()
	w.awaitOffset(count)
	if reads := strings.Count("\n"+w.running[reports.Name].Log(), "\nread "); reads != int(count)*partitions {
		t.Errorf("reports has read %d records instead of %d", reads, count*partitions)
	}
	w.running[billing.Name].Kill()
	invoices := txnworker.Topic{Broker: string(w.s.brokers[0].Direct), Name: billing.Output, Partitions: partitions}
	rig.Check(t, invoices.Check(t.Context(), slices.Repeat([]int64{count}, partitions)))
}

// franz returns a client that tries each request once. Without a certificate in its login, it shows none.
func (s *strimzi) franz(server, trusted string, l login) *kgo.Client {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM([]byte(trusted))
	options := []kgo.Opt{kgo.DialTLSConfig(config), kgo.RequestRetries(0)}
	if s.hasSCRAM() {
		options = append(options, kgo.SASL(scram.Auth{User: l.user, Pass: l.files["password"]}.AsSha512Mechanism()))
	} else if l.files["user.crt"] != "" {
		pair, err := tls.X509KeyPair([]byte(l.files["user.crt"]), []byte(l.files["user.key"]))
		rig.Check(s.t, err)
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	return rig.Address(server).Franz(s.t, options...)
}
