// Package check finds what would keep kcoord from working in front of a broker, and explains it in plain words. It
// changes nothing at the broker. On the disk it writes only a temporary file.
package check

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/api/kafka/upstream"
)

// Level is the severity of a finding.
type Level string

// Levels.
const (
	OK   Level = "OK"
	Warn Level = "WARN" // kcoord works, but perhaps not as expected
	Fail Level = "FAIL"
)

// Finding is the result of one check.
type Finding struct {
	Level Level
	Text  string
}

// Options describe the planned setup.
type Options struct {
	Upstream  string // the broker
	Listen    string // the address that kcoord listens on
	Advertise string // the address that clients get for kcoord; if empty, it is Listen
	Data      string // the data folder; if empty, it is not checked
	Cluster   string // the cluster that the data folder belongs to; empty if it belongs to none yet
}

// checker collects findings.
type checker struct {
	o       Options
	found   []Finding
	client  *kgo.Client
	admin   *kadm.Client
	meta    kadm.Metadata
	started time.Time
}

func (c *checker) add(l Level, format string, args ...any) {
	c.found = append(c.found, Finding{l, fmt.Sprintf(format, args...)})
}

// All runs all checks. Their order is the order in which failures should be fixed.
func All(ctx context.Context, o Options) []Finding {
	if o.Advertise == "" {
		o.Advertise = o.Listen
	}
	c := &checker{o: o}
	c.port(ctx)
	c.folder()
	if !c.connect(ctx) {
		return c.found
	}
	defer c.client.Close()
	for _, run := range []func(context.Context){c.versions, c.advertised, c.settings, c.rights, c.groups, c.clock} {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		run(ctx)
		cancel()
	}
	return c.found
}

// timeout limits each check.
const timeout = 10 * time.Second

// port checks that kcoord can listen, and that clients can connect to the advertised address.
func (c *checker) port(ctx context.Context) {
	l, err := net.Listen("tcp", c.o.Listen)
	switch {
	case err == nil:
		l.Close()
		c.add(OK, "kcoord can listen on %s.", c.o.Listen)
	case isKcoord(ctx, c.o.Listen):
		c.add(OK, "kcoord is already running on %s.", c.o.Listen)
	default:
		var op *net.OpError
		if errors.As(err, &op) {
			err = op.Err
		}
		c.add(Fail, "kcoord cannot listen on %s: %v. Choose another port with --listen, or stop the process that uses it.", c.o.Listen, err)
	}
	if host, _, err := net.SplitHostPort(c.o.Advertise); err != nil || host == "" || net.ParseIP(host).IsUnspecified() {
		c.add(Fail, "Clients cannot connect to %s. Set the address at which they reach this machine with --advertise HOST:PORT.", c.o.Advertise)
	}
}

// isKcoord reports whether a kcoord accepts Kafka clients on an address.
func isKcoord(ctx context.Context, address string) bool { return instanceAt(ctx, address) != "" }

// instanceAt returns the instance of the kcoord on an address, or "" if there is none.
func instanceAt(ctx context.Context, address string) string {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	nc, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return ""
	}
	defer nc.Close()
	instance, _ := upstream.Instance(ctx, nc) // empty after an error
	return instance
}

// connect connects to the broker and reads its cluster id. A broker that is already configured for kcoord advertises
// kcoord's address, so connections to that address must go to the broker instead.
func (c *checker) connect(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	dial := func(ctx context.Context, network, to string) (net.Conn, error) {
		if to == c.o.Advertise {
			to = c.o.Upstream
		}
		return (&net.Dialer{Timeout: 3 * time.Second}).DialContext(ctx, network, to)
	}
	if isKcoord(ctx, c.o.Upstream) {
		c.add(Fail, "%s is a kcoord, not a broker. Set --upstream to the broker's own listener.", c.o.Upstream)
		return false
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(c.o.Upstream), kgo.ClientID("kcoord-check"), kgo.Dialer(dial),
		kgo.RequestRetries(1), kgo.RetryTimeout(5*time.Second))
	if err != nil {
		c.add(Fail, "%s is not a valid broker address: %v", c.o.Upstream, err)
		return false
	}
	c.client, c.admin = client, kadm.NewClient(client)
	c.started = time.Now()
	if c.meta, err = c.admin.BrokerMetadata(ctx); err != nil {
		client.Close()
		c.add(Fail, "No broker responds on %s: %s. Check that the broker is running, that this is a PLAINTEXT listener, and that no firewall blocks it.", c.o.Upstream, ShortError(err))
		return false
	}
	c.add(OK, "The broker on %s responds. It belongs to cluster %s (brokers: %d).", c.o.Upstream, c.meta.Cluster, len(c.meta.Brokers))
	if c.o.Cluster != "" && c.o.Cluster != c.meta.Cluster {
		c.add(Fail, "The data folder %s belongs to cluster %s. Choose another folder with --data, or keep its offsets for this cluster: start kcoord with --set cluster.id=%s.",
			c.o.Data, c.o.Cluster, c.meta.Cluster)
	}
	return true
}

// ShortError returns the text of an error, without the details that the client library adds.
func ShortError(err error) string {
	var op *net.OpError
	if errors.As(err, &op) {
		return op.Err.Error()
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return "no response in time"
	}
	if ke := (*kerr.Error)(nil); errors.As(err, &ke) {
		return ke.Message
	}
	return err.Error()
}
