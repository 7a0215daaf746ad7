// Package embedded runs a small broker inside the kcoord process, for development. franz-go's kfake stores the topics
// and their records. kcoord runs in front of it, as it does in front of a real broker.
//
// Clients only see kcoord's address, so the broker reports this address as its own.
package embedded

import (
	"context"
	"fmt"
	"math"
	"net"
	"strconv"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/net/accept"
)

// noTransactionTimeouts keeps kfake from ending transactions, because kcoord coordinates them. kfake does not learn how
// transactions end, so it sees all transactions of a producer as a single long one.
var noTransactionTimeouts = map[string]string{
	"transaction.max.timeout.ms":     strconv.Itoa(math.MaxInt32),
	"transactional.id.expiration.ms": strconv.Itoa(math.MaxInt32),
}

// Options configure a Broker.
type Options struct {
	Advertised string // host:port of kcoord
	DataDir    string // folder for topics and records; if empty, they are kept in memory
	ClusterID  string // default: kcoord-dev

	AutoCreateTopics bool // like Kafka's auto.create.topics.enable
	Partitions       int  // like Kafka's num.partitions; default: 1

	// The default, lowest and highest values of the per-group settings. If GroupDefaults is zero, kfake handles the per-group
	// settings itself.
	GroupDefaults, GroupMin, GroupMax group.ConsumerSettings

	Log zerolog.Logger
}

// Broker is a running broker.
type Broker struct {
	cluster *kfake.Cluster
	l       net.Listener
}

// Start starts a broker. It listens on a random port of the loopback interface. Use Dial to connect.
func Start(o Options) (*Broker, error) {
	if o.ClusterID == "" {
		o.ClusterID = "kcoord-dev"
	}
	host, port, err := net.SplitHostPort(o.Advertised)
	if err != nil {
		return nil, fmt.Errorf("embedded: advertised address %q: %w", o.Advertised, err)
	}
	b := &Broker{}
	opts := []kfake.Opt{
		kfake.NumBrokers(1),
		kfake.ClusterID(o.ClusterID),
		kfake.DefaultNumPartitions(max(o.Partitions, 1)),
		kfake.WithLogger(&logger{o.Log}),
		kfake.BrokerConfigs(noTransactionTimeouts),
		kfake.ListenFn(func(string, string) (net.Listener, error) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				return nil, err
			}
			b.l = l
			return &listener{Listener: accept.Retrying(l, o.Log), addr: address{host, port}}, nil
		}),
	}
	if o.AutoCreateTopics {
		opts = append(opts, kfake.AllowAutoTopicCreation())
	}
	if o.DataDir != "" {
		if err := recoverFolder(o.DataDir); err != nil {
			return nil, err
		}
		opts = append(opts, kfake.DataDir(o.DataDir), kfake.SyncWrites())
	}
	if b.cluster, err = kfake.NewCluster(opts...); err != nil {
		return nil, fmt.Errorf("embedded: start the broker in %q: %w", o.DataDir, err)
	}
	if err := b.keepGroupConfigs(o); err != nil {
		b.Close()
		return nil, err
	}
	b.describeProducers()
	b.reportNoAuthorizer()
	b.acceptOldVersions() // before persistAutoCreated, which must see the rewritten requests
	if o.AutoCreateTopics {
		b.persistAutoCreated()
	}
	return b, nil
}

// Dial opens a connection to the broker.
func (b *Broker) Dial(ctx context.Context) (net.Conn, error) {
	a := b.l.Addr()
	return (&net.Dialer{}).DialContext(ctx, a.Network(), a.String())
}

// Close stops the broker and writes its state to the data folder.
func (b *Broker) Close() { b.cluster.Close() }

// listener wraps a net.Listener, and reports addr instead of the address that it really listens on.
type listener struct {
	net.Listener
	addr address
}

func (l *listener) Addr() net.Addr { return l.addr }

type address struct{ host, port string }

func (a address) Network() string { return "tcp" }
func (a address) String() string  { return net.JoinHostPort(a.host, a.port) }

type logger struct{ log zerolog.Logger }

func (l *logger) Logf(level kfake.LogLevel, format string, args ...any) {
	e := l.log.Debug() // kfake logs a line for each request at its info level
	switch level {
	case kfake.LogLevelError:
		e = l.log.Error()
	case kfake.LogLevelWarn:
		e = l.log.Warn()
	}
	e.Str("part", "embedded broker").Msgf(format, args...)
}
