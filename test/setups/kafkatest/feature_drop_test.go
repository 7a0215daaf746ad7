//go:build kafka

package kafkatest

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// refusesIncompatibleVersions crosses versions that Kafka itself would give up without --unsafe.
func (s *sidecar) refusesIncompatibleVersions() {
	t := s.t
	rig.Check(t, s.update(upgrade, "metadata.version", level42, false))
	s.expectLevels("metadata.version", level42, "4.2-IV1")
	rig.Expect(t, fmt.Sprint(s.update(downgrade, "metadata.version", level41, false)),
		`INVALID_UPDATE_VERSION.*crosses 4.2-IV0, 4.2-IV1, which are not backward compatible \(KIP-915\)\. Nothing would be lost.*--unsafe`)
	s.expectLevels("metadata.version", level42, "4.2-IV1")
	rig.Check(t, s.update(unsafe, "metadata.version", level41, false))
	s.expectLevels("metadata.version", level41, "4.1-IV1")
}

// noticesDowngradeAtBroker turns off both features where kcoord's guard cannot see the request.
func (s *sidecar) noticesDowngradeAtBroker(tool features) {
	t, topic := s.t, s.newTopic("bypassed")
	rig.Check(t, s.update(upgrade, "transaction.version", 2, false))
	s.expectLevels("transaction.version", 2, "2")
	member := s.Franz(t, rig.Consumer.Franz(kgo.ConsumerGroup("shipping"), kgo.ConsumeTopics(topic.Name))...)
	rig.Consumer.AwaitGroup(t, member, "shipping")
	transact := func(producer *kgo.Client, value string) {
		begin(t, producer, topic.Name, 0, value)
		end(t, producer, kgo.TryCommit)
	}
	producer := s.Franz(t, kgo.TransactionalID("invoices"))
	transact(producer, "a")

	for _, feature := range []string{"group.version", "transaction.version"} {
		resp, err := rig.Ask[*kmsg.UpdateFeaturesResponse](s.broker.Direct, updateRequest(downgrade, feature, 0, false))
		if err != nil || resp.ErrorCode != 0 {
			t.Fatalf("the broker keeps %s: %+v, %v", feature, resp, err)
		}
	}
	s.awaitTooLow(1, 1)
	transact(producer, "b")
	s.CrashAndRestart()
	s.AwaitReady()
	s.awaitTooLow(1, 1)

	check, _ := rig.Run(t, s.WithSettings("check")...)
	must := outputOf(t)
	for _, text := range []string{s.Log(), check, must(s.Page("/")), must(s.Page("/versions")), must(s.Admin("downgrade", "status"))} {
		rig.Expect(t, strings.Join(strings.Fields(text), " "),
			`group.version=0, but kcoord has 1 group with .*\(shipping\)`, `transaction.version=0, but kcoord has 1 transactional id with .*\(invoices\)`)
	}

	// A warning ends when its feature is raised, or when no client needs the feature.
	tool.succeeds(regexp.MustCompile(`BROKER (upgrade --feature group\S+)`).FindStringSubmatch(check)[1], "was upgraded")
	transact(s.Franz(t, kgo.TransactionalID("invoices")), "c")
	s.awaitTooLow(0, 0)
	expectCommitted(t, topic, "a", "b", "c")
}

func (s *sidecar) awaitTooLow(groups, ids int) {
	s.t.Helper()
	const series = "kcoord_cluster_feature_too_low{feature=%q} %d\n"
	want := fmt.Sprintf(series+series, "group.version", groups, "transaction.version", ids)
	rig.Await(s.t, want, func() bool { return strings.Contains(outputOf(s.t)(s.Metrics()), want) })
}
