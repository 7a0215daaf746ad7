//go:build linux && kafka && full

package production

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// expectSame fails the test if do changes a description.
func (o *operator) expectSame(what string, describe func() string, do func()) {
	before := slices.Collect(strings.Lines(describe()))
	do()
	after := slices.Collect(strings.Lines(describe()))
	if only := func(lines, others []string) string {
		return strings.Join(slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(others, line) }), "")
	}; !slices.Equal(before, after) {
		o.t.Errorf("%s have changed from\n%sto\n%s", what, only(before, after), only(after, before))
	}
}

// expectNoDisturbance fails the test if do restarts a broker, moves a partition's leader, or makes an application repeat an order.
// No shutdown of kcoord may run into its timeout.
func (o *operator) expectNoDisturbance(do func()) {
	o.electPreferredLeaders()
	o.expectSame("the brokers' processes or the partitions' leaders", func() (text string) {
		for _, m := range o.site.brokers() {
			text += o.describeProcess(m)
		}
		for _, p := range o.partitions() { // the epoch also shows a leader that has moved and returned
			text += fmt.Sprintf("%s-%d: leader %d, epoch %d\n", p.Topic, p.Partition, p.Leader, p.LeaderEpoch)
		}
		return text
	}, func() { o.workload.expectNoRepeat(do) })
	for _, m := range o.site.machines {
		if log := rig.Output(o.t, m.command(o.t.Context(), "sudo journalctl -u kcoord -o cat")); strings.Contains(log, "shutdown.timeout.ms had passed") {
			o.t.Errorf("a restart of kcoord on %s has waited for a request that could not end", m.name)
		}
	}
}

// electPreferredLeaders spreads the leaders over the brokers again. Otherwise Kafka would do that at a time of its own.
func (o *operator) electPreferredLeaders() {
	rig.Retry(o.t, "the preferred leaders", func() error {
		for _, p := range o.partitions() {
			if p.Leader != p.Replicas[0] {
				_, err := o.site.admin.ElectLeaders(o.t.Context(), kadm.ElectPreferredReplica, nil)
				return errors.Join(err, fmt.Errorf("broker %d leads %s-%d", p.Leader, p.Topic, p.Partition))
			}
		}
		return nil
	})
}

// partitions returns those of all topics, in order.
func (o *operator) partitions() (all []kadm.PartitionDetail) {
	var topics kadm.TopicDetails
	rig.Retry(o.t, "the topics", func() (err error) {
		topics, err = o.site.admin.ListTopicsWithInternal(o.t.Context())
		return errors.Join(err, topics.Error())
	})
	for _, topic := range topics.Sorted() {
		all = append(all, topic.Partitions.Sorted()...)
	}
	return all
}

// describeProcess returns a line that changes when a machine's broker stops or restarts.
func (o *operator) describeProcess(m *machine) string {
	out := rig.Output(o.t, m.command(o.t.Context(), o.site.adapt("sudo systemctl show --property ActiveState,InvocationID kafka.service")))
	if !strings.Contains(out, "ActiveState=active") {
		o.t.Errorf("the broker of %s does not run: %s", m.name, out)
	}
	return fmt.Sprintln(m.name, strings.Fields(out))
}

// describeExisting lists the processes, the files and the settings of the existing brokers.
func (o *operator) describeExisting() (text string) {
	for _, m := range o.site.existing {
		text += o.describeProcess(m)
		text += rig.Output(o.t, m.command(o.t.Context(), o.site.adapt("sudo find /etc/kafka /etc/systemd/system -type f -exec sha256sum {} + | sort")))
		for _, c := range o.settings(m) {
			if c.Source != kmsg.ConfigSourceDefaultConfig {
				text += fmt.Sprintln(m.name, c.Key, c.MaybeValue(), c.Source)
			}
		}
	}
	return text
}

// settings returns those with which a machine's broker runs, in order.
func (o *operator) settings(m *machine) (all []kadm.Config) {
	rig.Retry(o.t, "the settings of "+m.name, func() error {
		found, err := o.site.admin.DescribeBrokerConfigs(o.t.Context(), m.id)
		if err != nil {
			return err
		}
		all = found[0].Configs
		return found[0].Err
	})
	return slices.SortedFunc(slices.Values(all), func(a, b kadm.Config) int { return strings.Compare(a.Key, b.Key) })
}

func (o *operator) setting(m *machine, key string) string {
	for _, c := range o.settings(m) {
		if c.Key == key {
			return c.MaybeValue()
		}
	}
	return ""
}

// checkPlacement checks that the new brokers have all replicas of the two internal topics, and none of another topic, even of a new one.
func (o *operator) checkPlacement() {
	o.site.createTopic("later")
	rig.Await(o.t, "the new topic", func() bool {
		return slices.ContainsFunc(o.partitions(), func(p kadm.PartitionDetail) bool { return p.Topic == "later" })
	})
	for _, p := range o.partitions() {
		want := []int32{4, 5, 6}
		if p.Topic == "__consumer_offsets" || p.Topic == "__transaction_state" {
			want = []int32{1, 2, 3}
		}
		if got := slices.Sorted(slices.Values(p.Replicas)); !slices.Equal(got, want) {
			o.t.Errorf("the replicas of %s-%d are %v, want %v", p.Topic, p.Partition, got, want)
		}
	}
}

// checkManagedFile replaces the file of kafka2's broker as a tool does, which knows nothing of kcoord. With other listeners, the broker
// must not start. With another setting, it must return behind kcoord, and lead its partitions there.
func (o *operator) checkManagedFile() {
	m := o.site.machines[1]
	original := o.site.settingsOf(m)
	if got := rig.Output(o.t, m.command(o.t.Context(), o.site.adapt("sudo cat /etc/kafka/server.properties"))); strings.TrimSpace(got) != strings.TrimSpace(original) {
		o.t.Errorf("the broker's file has changed to:\n%s", got)
	}
	replace := func(text string) { o.install(m, text, "/etc/kafka/server.properties") }
	replace(strings.ReplaceAll(original, ":"+o.site.listeners[0].port, ":9099"))
	o.run(m, command{script: "! sudo systemctl restart kafka", output: "…"})
	o.run(m, command{script: "sudo systemctl stop kafka.service; sudo journalctl -u kafka.service -o cat -n 15", output: "…has changed…run sudo kcoord init…"})

	replace(original + "num.io.threads=7\n")
	o.run(m, command{script: "sudo systemctl reset-failed; sudo systemctl restart kafka"})
	o.run(m, wait)
	o.checkPorts(m)
	if got := o.setting(m, "num.io.threads"); got != "7" {
		o.t.Errorf("the broker has num.io.threads=%s, and its file has 7", got)
	}
	o.electPreferredLeaders()
	o.workload.awaitProgress()
}
