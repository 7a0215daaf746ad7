package config

import (
	"strings"
	"testing"
	"time"
)

// brokersWith returns brokers 1, 2, … with one value each for a key. A broker with the value "-" lacks the key.
func brokersWith(key string, values ...string) Brokers {
	b := Brokers{Values: map[int32]map[string]string{}}
	for i, value := range values {
		b.Values[int32(i+1)] = map[string]string{}
		if value != "-" {
			b.Values[int32(i+1)][key] = value
		}
	}
	return b
}

func TestDifferences(t *testing.T) {
	const timeout, session, idle = "transaction.max.timeout.ms", "group.consumer.session.timeout.ms", "connections.max.idle.ms"
	const kafkasAssignors = "org.apache.kafka.coordinator.group.assignor.UniformAssignor,org.apache.kafka.coordinator.group.assignor.RangeAssignor"
	for _, tc := range []struct {
		set, key, brokers string
		want              string // after "kcoord uses KEY="; empty if nothing differs
		isStricter        bool
	}{
		{key: timeout, brokers: "900000 -"},
		{key: timeout, brokers: "3600000", want: "3600000 (from broker 1); broker 1 has 3600000"},
		{key: timeout, brokers: "1000 3600000 - 1000", want: "3600000 (from broker 2); brokers 1, 4 have 1000; broker 2 has 3600000"},
		{key: timeout, brokers: "1000", want: "900000 (its default); broker 1 has 1000"},
		{key: timeout, brokers: "never", want: "900000 (its default)"},
		{set: timeout + "=900000", key: timeout, brokers: "3600000", want: "900000 (in ", isStricter: true},
		{set: timeout + "=3600000", key: timeout, brokers: "3600000"},
		{key: "group.min.session.timeout.ms", brokers: "7000 100", want: "100 (from broker 2)"},
		{key: idle, brokers: "-1 700000", want: "-1 (from broker 1)"},
		{key: "sasl.server.max.receive.size", brokers: "1000000", want: "1000000 (from broker 1)"},
		{key: session, brokers: "50000", want: "50000 (from broker 1)"},
		{set: "group.consumer.max.session.timeout.ms=50000", key: session, brokers: "55000", want: "50000 (because of group.consumer.max.", isStricter: true},
		{key: "group.initial.rebalance.delay.ms", brokers: "0", want: "3000 (its default); broker 1 has 0"},
		{set: "group.max.size=5", key: "group.max.size", brokers: "6", want: "5 (in ", isStricter: true},
		{key: assignorsKey, brokers: kafkasAssignors},
		{key: assignorsKey, brokers: "range", want: "uniform,range (its default)"},
		{key: assignorsKey, brokers: "uniform,range,com.example.Own", want: "uniform,range (its default)", isStricter: true},
		{key: "group.coordinator.rebalance.protocols", brokers: "classic,consumer"},
		{set: "group.consumer.migration.policy=upgrade", key: "group.consumer.migration.policy", brokers: "DOWNGRADE", want: "upgrade", isStricter: true},
		{set: "transaction.two.phase.commit.enable=true", key: "transaction.two.phase.commit.enable", brokers: "true", want: "false", isStricter: true},
		{key: "node.id", brokers: "1"},
	} {
		c, err := loadLines(t, tc.set)
		if err != nil {
			t.Fatal(err)
		}
		got := c.Differences(brokersWith(tc.key, strings.Fields(tc.brokers)...))
		if tc.want == "" && got == nil {
			continue
		}
		if tc.want == "" || len(got) != 1 || !strings.HasPrefix(got[0].Text, "kcoord uses "+tc.key+"="+tc.want) || got[0].IsStricter != tc.isStricter {
			t.Errorf("%+v: got %+v", tc, got)
		}
	}
}

func TestFollow(t *testing.T) {
	const day, week = 24 * time.Hour, 7 * 24 * time.Hour
	c, err := loadLines(t, "group.max.session.timeout.ms=60000")
	if err != nil {
		t.Fatal(err)
	}
	values := map[int32]map[string]string{1: {
		"transaction.max.timeout.ms": "3600000", "offsets.retention.minutes": "14400", "group.max.session.timeout.ms": "90000",
		"transactional.id.expiration.ms": "604800000",
	}}
	withOther := func(key, value string) Brokers {
		return Brokers{Values: map[int32]map[string]string{1: values[1], 2: {key: value}}}
	}
	const longest = maxInt32 * time.Millisecond
	for _, step := range []struct {
		brokers                        Brokers
		timeout, retention, expiration time.Duration
	}{
		{Brokers{IsPending: true}, longest, forever, longest},
		{Brokers{Values: values, IsPending: true}, time.Hour, forever, longest},
		{Brokers{Values: values}, time.Hour, 10 * day, week},
		{Brokers{IsRefused: true}, 15 * time.Minute, forever, longest},
		{Brokers{Values: values, IsRefused: true}, time.Hour, forever, longest},
		{withOther("offsets.retention.minutes", "1"), time.Hour, 10 * day, longest},
		{withOther("transactional.id.expiration.ms", "1"), time.Hour, forever, week},
		{withOther("offsets.retention.minutes", "-1"), time.Hour, forever, longest},
		{Brokers{}, 15 * time.Minute, week, week},
	} {
		c = c.Follow(step.brokers)
		if c.Txn.MaxTimeout != step.timeout || c.Group.Retention != step.retention || c.Txn.Expiration != step.expiration || c.Group.MaxSessionTimeout != time.Minute {
			t.Errorf("%+v: got %+v and %+v", step, c.Txn, c.Group)
		}
	}
}

func TestOwnRetentionAppliesWithoutTheBrokers(t *testing.T) {
	c, err := loadLines(t, "offsets.retention.minutes=60")
	if err != nil {
		t.Fatal(err)
	}
	refused := Brokers{IsRefused: true}
	if got := c.Follow(refused).Group.Retention; got != time.Hour {
		t.Errorf("the retention time is %s", got)
	}
	if got := c.HiddenRetention(refused); len(got) != 1 || got[0].Key != "transactional.id.expiration.ms" {
		t.Errorf("the hidden retention times are %+v", got)
	}
}

func TestFollowBatchLimit(t *testing.T) {
	values := map[int32]map[string]string{1: {BatchBytesKey: "3000000"}, 2: {BatchBytesKey: "2000000"}}
	for want, b := range map[int]Brokers{
		0:         {IsRefused: true},
		maxInt32:  {IsPending: true},
		3_000_000: {Values: values},
		2_500_000: {Values: values, OffsetsBatchBytes: 2_500_000},
	} {
		if got := (Config{}).Follow(b).Group.MaxBatchBytes; got != want {
			t.Errorf("%+v: got %d, want %d", b, got, want)
		}
	}
}

func TestFollowMaxIdle(t *testing.T) {
	of := func(values ...string) map[int32]map[string]string {
		all := map[int32]map[string]string{}
		for node, value := range values {
			all[int32(node)] = map[string]string{"connections.max.idle.ms": value}
		}
		return all
	}
	for _, c := range []struct {
		Brokers
		want time.Duration
	}{
		{Brokers{}, 0},
		{Brokers{Values: of("600000", "15000", "-1")}, 15 * time.Second},
		{Brokers{Values: of("-1")}, 10 * time.Minute},
		{Brokers{Values: of("600000", "")}, 0},
		{Brokers{Values: of("600000"), IsPending: true}, 0},
		{Brokers{Values: of("600000"), IsRefused: true}, 0},
	} {
		if got := (Config{}).Follow(c.Brokers).BrokerMaxIdle; got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestTableOfLimits(t *testing.T) {
	for name, l := range limits {
		switch k := byName[name]; {
		case k == nil:
			t.Errorf("%s is no key", name)
		case l.direction != "" && !k.Reloads:
			t.Errorf("%s follows the brokers, but cannot change while kcoord runs", name)
		case l.unknown != "" && (k.parse(&Config{}, l.unknown) != nil || !l.exceeds(l.unknown, k.Default)):
			t.Errorf("%s = %s is invalid, or not generous", name, l.unknown)
		}
	}
}
