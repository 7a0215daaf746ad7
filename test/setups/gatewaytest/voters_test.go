//go:build kafka

package gatewaytest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestToolsVisitVoters checks the answers of a voter that depend on Kafka's own behaviour.
func TestToolsVisitVoters(t *testing.T) {
	brokers, _ := sharedBrokers()
	first := brokers[0].For(t)
	first.CreateTopic("visited", 1, 3)
	c := rig.NewQuorum(first, quickRebalances)
	rig.StartStatic(c.Nodes)
	client := c.Franz(t)
	admin, voter := kadm.NewClient(client), int32(1_000_000_000+c.Leader().ID)

	out, err := rig.Tool(t, logDirsTool, "--bootstrap-server", string(c.Leader().Address), "--describe", "--topic-list", "visited")
	rig.Check(t, err)
	if strings.Count(out, `"visited-0"`) != 3 || !strings.Contains(out, fmt.Sprint(`"broker":`, voter)) {
		t.Errorf("the tool must show the leader, and three replicas:\n%s", out)
	}

	plan := filepath.Join(t.TempDir(), "plan.json")
	rig.Check(t, os.WriteFile(plan, []byte(`{"version":1,"partitions":[{"topic":"visited","partition":0,"replicas":[1,2,3]}]}`), 0o600))
	out, err = rig.Tool(t, reassignTool, "--bootstrap-server", string(c.Leader().Address), "--verify", "--reassignment-json-file", plan)
	rig.Check(t, err)
	rig.Expect(t, out, fmt.Sprint("Clearing broker-level throttles on brokers .*", voter), "Clearing topic-level throttles")

	settings, err := admin.DescribeBrokerConfigs(t.Context(), voter)
	rig.Check(t, err)
	values := map[string]string{}
	for _, config := range settings[0].Configs {
		values[config.Key] = config.MaybeValue()
	}
	if values["node.id"] != fmt.Sprint(voter) || values["broker.session.timeout.ms"] != "6000" || values["broker.rack"] != "" {
		t.Errorf("the voter's settings are %v, with the error %v", values, settings[0].Err)
	}

	change := []kadm.AlterConfig{{Name: "log.cleaner.threads", Value: new("2")}}
	incremental, err := admin.AlterBrokerConfigs(t.Context(), change, voter)
	rig.Check(t, err)
	whole, err := admin.AlterBrokerConfigsState(t.Context(), change, voter)
	rig.Check(t, err)
	logger := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBrokerLogger, ResourceName: fmt.Sprint(voter),
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "root", Value: new("WARN")}},
	}}}
	level, err := logger.RequestWith(t.Context(), client)
	rig.Check(t, err)
	for i, err := range []error{incremental[0].Err, whole[0].Err, kerr.ErrorForCode(level.Resources[0].ErrorCode)} {
		if !errors.Is(err, kerr.InvalidRequest) {
			t.Errorf("change %d of the voter's settings: %v", i, err)
		}
	}

	placed := &kmsg.CreateTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: "on-a-voter", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, voter}}},
	}}}
	created, err := placed.RequestWith(t.Context(), client)
	rig.Check(t, err)
	if code := created.Topics[0].ErrorCode; code != kerr.InvalidReplicaAssignment.Code {
		t.Errorf("a replica on a voter: error %d", code)
	}
}
