package status

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

const (
	recoveredNode   = `condition {node_id: 2} replicas {restart_risks {}}`
	recoveredQuorum = `leader_id: 1 high_watermark: 7 voters {node_id: 1 silent_ms: -1} voters {node_id: 2 log_end: 7}`
)

func recoveredServer() server {
	return healthyServer().with("DescribeNode", recoveredNode).with("DescribeQuorum", recoveredQuorum)
}

// wait returns the output and the error of kcoord wait, and the time that it has taken.
func (s server) wait(t *testing.T) (result string) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		w := &waiter{flags: &cli.AdminFlags{Admin: "a:1"}, progress: &out, connect: func(ctx context.Context, f func(context.Context, cli.API) error) error {
			ctx, cancel := context.WithTimeout(ctx, cli.CallTimeout)
			defer cancel()
			return f(ctx, cli.NewAPI(s))
		}}
		began := time.Now()
		err := w.run(t.Context(), time.Minute)
		result = fmt.Sprintf("%s%v after %s", out.String(), err, time.Since(began))
	})
	return result
}

func TestWaitDoesNotEndDuringAFault(t *testing.T) {
	for _, c := range []struct{ method, response, want string }{
		{"DescribeNode", `condition {brokers_unknown: "the broker is down"} replicas {}`, "the broker is down"},
		{"DescribeNode", `condition {problem: "the disk is full"} replicas {}`, "the disk is full"},
		{"DescribeNode", `condition {} replicas {brokers_out_of_sync: [2, 3]}`, "these brokers have replicas that are not in sync: 2-3"},
		{"DescribeNode", `condition {} replicas {silent_brokers: 2 silent_reason: "refused"}`, "these brokers do not answer at their advertised addresses: 2 (broker 2: refused)"},
		{"DescribeNode", `condition {path_unknown: "clients may not reach node 2"} replicas {}`, "clients may not reach node 2"},
		{"DescribeNode", `condition {path_faults {text: "Clients cannot reach node 2"}} replicas {}`, "clients cannot reach node 2"},
		{"DescribeNode", `condition {failed_checks {text: "the store is gone"}} replicas {}`, "the store is gone"},
		{"DescribeNode", "unavailable", "the broker is gone"},
		{"DescribeNode", "hang", "no kcoord responds on a:1"},
		{"DescribeQuorum", `leader_id: -1`, "the quorum has no leader"},
		{"DescribeQuorum", `leading_ms: 1 voters {node_id: 3 silent_ms: -1}`, "node 3 does not respond to the leader"},
		{"DescribeQuorum", `observers {node_id: 4 silent_ms: -1 gone: true broker_id: 7}`, "node 4 does not respond to the leader (it is the sidecar of broker 7): start it, or run kcoord quorum remove 4 if it is retired"},
		{"DescribeQuorum", `voters {node_id: 3 silent_ms: 5000}`, "node 3 does not respond to the leader"},
		{"DescribeQuorum", `high_watermark: 7 voters {node_id: 3 log_end: 6}`, "node 3 has not caught up with the leader"},
	} {
		want := fmt.Sprintf("Waiting: %s.\nnot ready after 1m0s (%[1]s): do not restart the next machine, and see kcoord status after 1m0s", c.want)
		if got := recoveredServer().with(c.method, c.response).wait(t); got != want {
			t.Errorf("with %s:\n got %s\nwant %s", c.response, got, want)
		}
	}
}

func TestWaitGivesUpAtAWrongAddress(t *testing.T) {
	const mistake = "a:1 is not the admin API of a kcoord: set its address with --admin, or add --tls-ca if it uses TLS"
	for want, responses := range map[string][]string{mistake + " after 5s": {"not gRPC"}, "<nil> after 6s": {"not gRPC", recoveredNode}} {
		if got := recoveredServer().with("DescribeNode", responses...).wait(t); got != "Waiting: "+mistake+".\n"+want {
			t.Errorf("want %s at the end of:\n%s", want, got)
		}
	}
}

func TestWaitGivesUpAtALastingMistake(t *testing.T) {
	const mistake = `condition {mistake: "correct listeners" brokers_unknown: "the broker is down"}`
	for want, responses := range map[string][]string{"correct listeners after 5s": {mistake}, "<nil> after 6s": {mistake, recoveredNode}} {
		if got := recoveredServer().with("DescribeNode", responses...).wait(t); got != "Waiting: correct listeners.\n"+want {
			t.Errorf("want %s at the end of:\n%s", want, got)
		}
	}
}

func TestWaitAcceptsAnUnmovedBrokerOnlyIfKcoordOwnsNothing(t *testing.T) {
	const refusal = "give back all groups and transactional ids after 5s"
	unmoved := recoveredServer().with("DescribeNode", `condition {ports_at_broker: "k1:9093"} replicas {restart_risks {}}`)
	for _, c := range []struct{ groups, ids, want string }{
		{``, ``, "<nil> after 5s"},
		{``, `transactions {owner: "broker" needs_kcoord: true}`, "<nil> after 5s"},
		{`groups {}`, ``, refusal},
		{``, `transactions {owner: "kcoord"}`, refusal},
	} {
		if got := unmoved.with("ListGroups", c.groups).with("ListTransactions", c.ids).wait(t); !strings.HasSuffix(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestWaitOnlyNamesThePortForReplication(t *testing.T) {
	node := `condition {replication_port_at_broker: "k1:9091"} replicas {restart_risks {}}`
	s := recoveredServer().with("DescribeNode", node).with("ListGroups", `groups {}`)
	if got := s.wait(t); got != "<nil> after 5s" {
		t.Error(got)
	}
	w := waiter{condition: &adminpb.NodeCondition{ReplicationPortAtBroker: "k1:9091"}}
	if got := w.rollOutNotes(); !strings.HasPrefix(got, "\nThe broker still has the port k1:9091.") {
		t.Error(got)
	}
}

func TestWaitEnds(t *testing.T) {
	var busy []string
	for end := range 60 {
		busy = append(busy, fmt.Sprintf(`high_watermark: %d voters {node_id: 3 log_end: %d}`, 100*end+5, 100*end))
	}
	for name, c := range map[string]struct {
		server server
		want   string
	}{
		"all is well":          {recoveredServer(), "<nil> after 5s"},
		"alone":                {recoveredServer().with("DescribeNode", `condition {} replicas {restart_risks {}}`).with("DescribeQuorum", "old"), "<nil> after 5s"},
		"a bypass":             {recoveredServer().with("DescribeNode", `condition {path_faults {bypass: true}} replicas {restart_risks {}}`), "<nil> after 5s"},
		"a busy leader":        {recoveredServer().with("DescribeQuorum", busy...), "<nil> after 5s"},
		"a fault that is late": {recoveredServer().with("DescribeQuorum", recoveredQuorum, `leader_id: -1`, recoveredQuorum), "Waiting: the quorum has no leader.\n<nil> after 7s"},
		"unknown risks":        {recoveredServer().with("DescribeNode", `condition {} replicas {}`), "this server cannot tell whether the next restart stops a partition: upgrade it, and restart it after 0s"},
	} {
		if got := c.server.wait(t); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestReadyNeedsAReplicaToSpare(t *testing.T) {
	const (
		recovered = "Recovered: all replicas of 9 partitions are in sync.\n"
		atMinISR  = "The next restart may stop writes to these partitions, whose min.insync.replicas needs all replicas:\n"
		advice    = ": give these topics a replica to spare, or go on with --allow-outage REGEXP"
	)
	allowed, err := cli.NewSelector([]string{"test-.*"})
	if err != nil {
		t.Fatal(err)
	}
	for risks, want := range map[string]string{
		``: "Ready: all replicas of 9 partitions are in sync. <nil>",
		`unreplicated {topic: "a" partitions: [0, 1, 2]}`: recovered + "The next restart may stop these partitions, which have one replica:\n  a:0-2 <nil>",
		`at_min_isr {topic: "test-a" partitions: 1}`:      recovered + atMinISR + "  test-a:1 <nil>",
		`at_min_isr {topic: "a" partitions: 0} at_min_isr {topic: "test-a" partitions: 1}`: recovered + atMinISR +
			"  a:0\n  test-a:1 the next restart may stop writes to a" + advice,
		`unknown_min_isr {topic: "a" partitions: 0}`: recovered + "kcoord's account needs DescribeConfigs to tell whether these partitions have a replica to spare:\n" +
			"  a:0 the next restart may stop writes to a" + advice,
	} {
		w := &waiter{partitions: 9, risks: &adminpb.RestartRisks{}}
		if err := prototext.Unmarshal([]byte(risks), w.risks); err != nil {
			t.Fatal(err)
		}
		text, refusal := w.verdict(allowed)
		if got := fmt.Sprintf("%s %v", text, refusal); got != want {
			t.Errorf("with %s:\n got %s\nwant %s", risks, got, want)
		}
	}
	if text, _ := (&waiter{}).verdict(allowed); text != "Recovered: kcoord sees no partition whose replicas it could check." {
		t.Errorf("without partitions: %s", text)
	}
}
