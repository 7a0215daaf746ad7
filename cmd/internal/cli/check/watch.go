package check

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
)

const offsetsTopic = sidecars.OffsetsTopic

// Watch is like All, but checks only what kcoord watch needs.
func Watch(ctx context.Context, planned config.Config, cluster string) []Finding {
	c := &checker{config: planned, cluster: cluster, started: time.Now()}
	for _, warning := range planned.Warnings {
		c.add(Warn, "Check kcoord's settings: %s.", warning)
	}
	c.adminAPI()
	c.watchPort(planned.Admin, "--admin")
	c.watchPort(planned.HTTP, "--http")
	if planned.Data != "" {
		c.writableFolder()
	}
	c.run(ctx, c.keystores)
	if !c.connect(ctx) {
		return c.found
	}
	defer c.conn.Close()
	defer c.admin.Close()
	c.run(ctx, c.allBrokers, c.watchRights, c.metrics, c.offsetsCleanup, c.brokerClocks)
	return c.found
}

func (c *checker) watchPort(address, flag string) {
	if address == "" {
		return
	}
	if socket, err := net.Listen("tcp", address); err != nil {
		c.add(Warn, "kcoord cannot listen on %s: %s. Unless kcoord is already running there, choose another port with %s.", address, ShortError(err), flag)
	} else {
		socket.Close()
	}
}

// allBrokers checks the addresses that the brokers advertise, because a watch connects to each of them.
func (c *checker) allBrokers(ctx context.Context) {
	brokers := c.conn.Metadata.Brokers
	failures := make([]chan error, len(brokers))
	for i, b := range brokers {
		failures[i] = make(chan error, 1)
		go func() {
			conn, err := upstream.Connect(ctx, addressOf(b), c.account)
			if err == nil {
				conn.Close()
			}
			failures[i] <- err
		}()
	}
	for i, b := range brokers {
		if err := <-failures[i]; err != nil {
			c.add(Fail, "Broker %d advertises %s, and does not respond there: %s. Run kcoord where the broker's clients run, or use another listener.",
				b.NodeID, addressOf(b), ShortError(err))
		}
	}
}

// advertisedKcoord tries the addresses that the brokers advertise. It returns one at which kcoord answers, or "" if there is
// none.
func (c *checker) advertisedKcoord(ctx context.Context) string {
	found := make([]string, len(c.conn.Metadata.Brokers))
	var probes sync.WaitGroup
	for i, b := range c.conn.Metadata.Brokers {
		probes.Go(func() {
			if instanceAt(ctx, addressOf(b), c.config.Account) != "" {
				found[i] = addressOf(b)
			}
		})
	}
	probes.Wait()
	return cmp.Or(found...)
}

// fetchOffsetsTopic tests whether the broker allows a Fetch from __consumer_offsets, and returns nil if so. It fetches no
// records.
func (c *checker) fetchOffsetsTopic() error {
	resp, err := c.conn.Ask(&kmsg.FetchRequest{Version: 6, ReplicaID: -1, Topics: []kmsg.FetchRequestTopic{
		{Topic: offsetsTopic, Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: math.MaxInt64}}},
	}})
	if err != nil {
		return err
	}
	topics := resp.(*kmsg.FetchResponse).Topics
	if len(topics) == 0 || len(topics[0].Partitions) == 0 {
		return errors.New("its response is empty, perhaps because of a quota")
	}
	switch code := topics[0].Partitions[0].ErrorCode; code {
	case kerr.OffsetOutOfRange.Code, kerr.NotLeaderForPartition.Code, kerr.ReplicaNotAvailable.Code:
		return nil
	default:
		return kerr.ErrorForCode(code)
	}
}

// polls adds a warning if kcoord's account at the brokers may not read __consumer_offsets. In that case kcoord serve must poll
// the broker's groups.
func (c *checker) polls(context.Context) {
	if c.config.WatchesBroker && errors.Is(c.fetchOffsetsTopic(), kerr.TopicAuthorizationFailed) {
		c.add(Warn, "kcoord's account may not read %s. So kcoord polls the groups that the broker owns, and their history is sampled.", offsetsTopic)
	}
}
