//go:build kafka && full

package adoption

import (
	"cmp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/lateproxy"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestDeposedCoordinator cuts the coordinator of all names off from the controller. It is the broker that kcoord asks first.
func TestDeposedCoordinator(t *testing.T) {
	successor, deposed, link := startCoordinatorBehindLink(t)
	const topic = "t"
	rig.Retry(t, "the topic", func() error { return createOn(successor, topic, 1) })
	commit := func(b *rig.Broker, group string, offset int64) {
		rig.Retry(t, "a commit", func() error { return b.Direct.Commit(group, topic, offset) })
	}
	commit(deposed, "taken", 100)
	commit(deposed, "imported", 100)
	front := freeport.Address() // kcoord's port for the successor
	n := rig.NewGateway(deposed, rig.Settings{"upstream": deposed.Client.Address, "gateway.listen": "1=" + front + ",2=" + freeport.Address()})
	n.Start()
	n.AwaitReady()
	expect := func(t *testing.T, group string, want int64) {
		t.Helper()
		var got int64
		rig.Retry(t, "the offset", func() (err error) {
			got, err = rig.Address(front).Offset(group, topic)
			return err
		})
		if got != want {
			t.Errorf("group %s has offset %d, want %d", group, got, want)
		}
	}
	rig.Retry(t, "a call that uses the old coordinator", func() error {
		_, err := n.Admin("groups", "take", "taken", "--dry-run")
		return err
	})

	link.Block()
	for _, group := range []string{"taken", "imported", "young"} {
		commit(successor, group, 1000)
	}
	rig.Retry(t, "a producer", func() error {
		req := &kmsg.InitProducerIDRequest{Version: 1, TransactionalID: new("young"), TransactionTimeoutMillis: 60_000}
		resp, err := rig.Ask[*kmsg.InitProducerIDResponse](successor.Direct, req)
		return cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
	})
	if offset, err := deposed.Direct.Offset("taken", topic); offset != 100 {
		t.Fatalf("the deposed coordinator does not serve its old offset: %d, %v", offset, err)
	}

	t.Run("a group is not new", func(t *testing.T) { expect(t, "young", 1000) })
	t.Run("a transactional id is not new", func(t *testing.T) {
		resp, err := rig.Ask[*kmsg.DescribeTransactionsResponse](rig.Address(front), &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"young"}})
		rig.Check(t, err)
		rig.Check(t, kerr.ErrorForCode(resp.TransactionStates[0].ErrorCode))
	})
	t.Run("take", func(t *testing.T) {
		_, err := n.Admin("groups", "take", "taken", "--yes")
		rig.Check(t, err)
		expect(t, "taken", 1000)
	})
	t.Run("take of a transactional id", func(t *testing.T) {
		_, err := n.Admin("txns", "take", "young", "--dry-run")
		rig.Check(t, err)
	})
	t.Run("import", func(t *testing.T) {
		out, err := n.Admin("offsets", "import", "--from", string(deposed.Direct), "--group", "imported", "--yes")
		if err == nil || !strings.Contains(out+err.Error(), "use the address of broker 1") {
			t.Errorf("an import from the deposed coordinator is not refused: %s, %v", out, err)
		}
		_, err = n.Admin("offsets", "import", "--from", string(successor.Direct), "--group", "imported", "--yes")
		rig.Check(t, err)
		expect(t, "imported", 1000)
	})
}

// startCoordinatorBehindLink starts two brokers. The second one coordinates all names, and reaches the controller through link.
func startCoordinatorBehindLink(t *testing.T) (first, second *rig.Broker, link *lateproxy.Proxy) {
	brokers := rig.NewBrokers(t, 2, rig.Settings{
		"broker.session.timeout.ms": "15000", "transaction.state.log.min.isr": "1",
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
	})
	first, second = brokers[0], brokers[1]
	controller := first.Settings["controller.quorum.bootstrap.servers"]
	link = lateproxy.StartAt(t, freeport.Address(), controller)
	first.Listeners()["CONTROLLER"].Advertised = link.Addr() // the second broker fetches its metadata from there
	for b, address := range map[*rig.Broker]string{first: controller, second: link.Addr()} {
		delete(b.Settings, "controller.quorum.bootstrap.servers") // a dynamic quorum would reveal the controller's own address
		b.Settings["controller.quorum.voters"], b.ClusterID = "1@"+address, "c3RhdGljc3RhdGljc3RhdA"
	}
	_, err := rig.Tool(t, "kafka.tools.StorageTool", "format", "-t", first.ClusterID, "-c", first.PropertiesFile())
	rig.Check(t, err)
	brokers.Start()
	for _, topic := range []string{"__consumer_offsets", "__transaction_state"} {
		rig.Retry(t, topic, func() error { return createOn(first, topic, 2, 1) })
	}
	return first, second, link
}

// createOn creates a topic with one partition. The first replica leads it.
func createOn(b *rig.Broker, topic string, replicas ...int32) error {
	resp, err := rig.Ask[*kmsg.CreateTopicsResponse](b.Direct, &kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: topic, NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
	}}})
	if err != nil || resp.Topics[0].ErrorCode == kerr.TopicAlreadyExists.Code {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}
