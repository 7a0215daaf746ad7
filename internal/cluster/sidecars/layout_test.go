package sidecars

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/brokersettings"
	"github.com/kcoord/kcoord/internal/model/entity"
)

func TestOnlyAFreshViewSendsClientsOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, leader := &Layout{}, int32(2)
		l.look = func() {
			l.readAt.Store(new(time.Now()))
			l.facts.Store(&Facts{
				Placement: Placement{Leaders: map[string]map[int32]int32{OffsetsTopic: {0: leader}}},
				Sidecars:  map[int32][]string{2: nil, 3: nil},
			})
		}
		for _, tc := range []struct {
			name        string
			seen, is    int32
			age         time.Duration
			wantsSentOn bool
		}{
			{"its broker leads", 2, 2, leaderInterval, false},
			{"another sidecar's broker leads", 3, 3, leaderInterval, true},
			{"its broker has just been elected", 3, 2, leaderInterval, false},
			{"a broker without a sidecar leads", 1, 1, leaderInterval, false},
			{"no broker leads", -1, -1, leaderInterval, false},
			{"the view is old", 3, 3, maxLeadersAge, false},
		} {
			leader = tc.seen
			l.look()
			time.Sleep(tc.age)
			leader = tc.is
			if got := l.NamesOtherSidecar(entity.Name{Kind: entity.Group, ID: "g"}, 2); got != tc.wantsSentOn {
				t.Errorf("%s: sent on: %t", tc.name, got)
			}
		}
	})
}

// A sidecar names its broker a moment after its start.
func TestStartingSidecarIsNotReportedMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := []Node{{ID: 1, Broker: -1}}
		l := &Layout{o: Options{Settings: brokersettings.New(zerolog.Nop()), Nodes: func() []Node { return nodes }}}
		look := l.newLook(t.Context(), func(context.Context, kmsg.Request) (kmsg.Response, error) {
			topic := kmsg.MetadataResponseTopic{Topic: new(OffsetsTopic), Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: 2, Replicas: []int32{2, 3}}}}
			other := kmsg.MetadataResponseTopic{Topic: new(TransactionsTopic), Partitions: topic.Partitions}
			return &kmsg.MetadataResponse{Brokers: []kmsg.MetadataResponseBroker{{NodeID: 2}, {NodeID: 3}}, Topics: []kmsg.MetadataResponseTopic{topic, other}}, nil
		})
		expect := func(when, want string) {
			t.Helper()
			look()
			if without, _ := l.Facts().ReplicasWithoutSidecar(l.Facts().States()); fmt.Sprint(without) != want {
				t.Errorf("%s: brokers %v have no sidecar, want %s", when, without, want)
			}
		}
		time.Sleep(time.Minute) // the broker starts slowly
		expect("at the start", "[]")
		nodes[0].Broker = 2
		expect("when all have named their brokers", "[3]")
		nodes = append(nodes, Node{ID: 2, Broker: -1})
		time.Sleep(startDelay)
		expect("when a sidecar has not found its broker", "[3]")
	})
}

func TestTakeLooksAtTheBrokersItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, live := &Layout{o: Options{Settings: brokersettings.New(zerolog.Nop())}}, []int32{1}
		l.askSettings = newAskSettings(t.Context(), &settingsCounter{})
		l.look = func() {
			l.setFacts(&Facts{Placement: Placement{Live: live, Replicas: map[string][]int32{OffsetsTopic: live}}}, false)
		}
		if err := l.CheckOffsetsReplicas(); err != nil {
			t.Errorf("with a single broker: %v", err)
		}
		live = []int32{1, 2}
		time.Sleep(layoutInterval / 10)
		if l.CheckOffsetsReplicas() == nil {
			t.Error("a group may be taken, although a broker without a sidecar has come")
		}
	})
}

func TestTakeOfManyGroupsWaitsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, began := &Layout{}, time.Now()
		l.look = func() { time.Sleep(lookTimeout) }
		for range 100 {
			if l.CheckOffsetsReplicas() == nil {
				t.Fatal("a group may be taken, although the brokers are unknown")
			}
		}
		if waited := time.Since(began); waited > lookTimeout {
			t.Errorf("the refusals took %s", waited)
		}
	})
}

func TestTakeReadsTheSettingsItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		advertising := func(between string) map[string]string {
			return map[string]string{"advertised.listeners": "CLIENT://k:9192,INTERNAL://" + between, "inter.broker.listener.name": "INTERNAL"}
		}
		right, wrong, both, sidecar := advertising("k:9191"), advertising("k:9091"), []int32{1, 2}, []string{"k:9191", "k:9192"}
		for name, c := range map[string]struct {
			live        []int32
			before, now map[string]string
			err         error
			want        string
		}{
			"back, and wrong":     {both, right, wrong, nil, "does not advertise its sidecar at k:9191"},
			"back, and corrected": {both, wrong, right, nil, "<nil>"},
			"silent":              {both, right, nil, errors.New("timeout"), "does not report its settings (timeout)"},
			"hidden now":          {both, wrong, nil, cluster.ErrUnsupported, "<nil>"},
			"hidden elsewhere":    {both, right, wrong, nil, "does not advertise its sidecar at k:9191"},
			"down":                {[]int32{1}, right, nil, errors.New("timeout"), "<nil>"},
		} {
			l, reads := &Layout{}, 0
			l.hasDataBrokers.Store(name != "silent")
			l.facts.Store(&Facts{
				Placement: Placement{Live: c.live, Replicas: map[string][]int32{OffsetsTopic: both, TransactionsTopic: both}},
				Sidecars:  map[int32][]string{1: sidecar, 2: sidecar}, Settings: map[int32]map[string]string{1: right, 2: c.before},
				HidesSettings: name == "hidden elsewhere",
			})
			second := cluster.KnownSettings{Values: c.before}
			l.askSettings = newAskSettings(t.Context(), settingsFunc(func(broker int32) (map[string]string, error) {
				if broker == 1 {
					reads++
					return right, nil
				}
				return second.Values, second.Err
			}))
			l.askSettings(both) // an earlier take
			time.Sleep(settingsFreshness)
			second, reads = cluster.KnownSettings{Values: c.now, Err: c.err}, 0
			for range 2 {
				if got := fmt.Sprint(l.CheckOffsetsReplicas()); !strings.Contains(got, c.want) {
					t.Errorf("%s, a group: got %s, want %s", name, got, c.want)
				}
				if _, err := l.CheckVerification(); name != "hidden now" && !strings.Contains(fmt.Sprint(err), c.want) {
					t.Errorf("%s, a transactional id: got %v, want %s", name, err, c.want)
				}
				time.Sleep(settingsFreshness)
			}
			if reads != 2 {
				t.Errorf("%s: the settings were read %d times, want once a second", name, reads)
			}
		}
	})
}

func TestTakeNeedsTheVerification(t *testing.T) {
	const advice = "still has the port of the listener INTERNAL, on which brokers verify transactions: run kcoord init on its machine, and restart the broker"
	for name, c := range map[string]struct {
		taken, verifying []int32
		change           func(*Facts)
		want             string
	}{
		"all listeners":             {taken: []int32{1, 2}, verifying: []int32{1, 2}, want: "true <nil>"},
		"no broker verifies":        {want: "false <nil>"},
		"halfway":                   {taken: []int32{1}, want: "false <nil>"},
		"one broker verifies":       {verifying: []int32{2}, want: "false broker 2 would refuse the records of kcoord's transactions, because broker 1 " + advice},
		"halfway, and one verifies": {taken: []int32{1}, verifying: []int32{1}, want: "broker 2 " + advice},
		"an unmoved broker": {
			taken: []int32{1, 2}, change: func(f *Facts) { f.Settings[2][listenersKey] = "CLIENT://:9093,INTERNAL://:9091" },
			want: "false broker 2 has not moved to loopback, so clients can bypass kcoord: run kcoord init on its machine, and restart the broker",
		},
		"an old sidecar": {taken: []int32{1, 2}, verifying: []int32{1}, change: func(f *Facts) { f.Old[2] = true }, want: "the sidecar of broker 2 is too old"},
		"a failed read": {
			taken: []int32{1, 2}, verifying: []int32{1}, change: func(f *Facts) { f.Err, f.IsStale = errors.New("timeout"), true }, want: "are unknown: timeout",
		},
		"a replica without a sidecar": {
			taken: []int32{1, 2}, verifying: []int32{1}, change: func(f *Facts) { f.Live, f.Replicas[TransactionsTopic] = []int32{1, 2, 3}, []int32{1, 3} },
			want: "broker 3 has a replica of __transaction_state, but no sidecar",
		},
		"another broker without a sidecar": {taken: []int32{1, 2}, verifying: []int32{1}, change: func(f *Facts) { f.Live = []int32{1, 2, 3} }, want: "true <nil>"},
	} {
		f := beside()
		f.Replicas[TransactionsTopic] = f.Live
		takeAll(&f, c.taken...)
		for _, broker := range c.verifying {
			f.Settings[broker][VerificationKey] = "true"
		}
		if c.change != nil {
			c.change(&f)
		}
		l := &Layout{askSettings: newAskSettings(t.Context(), settingsFunc(func(broker int32) (map[string]string, error) { return f.Settings[broker], nil }))}
		l.facts.Store(&f)
		if got := fmt.Sprintln(l.CheckVerification()); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
	if _, err := new(Layout).CheckVerification(); err == nil {
		t.Error("an id may be taken, although the brokers are unknown")
	}
}

func TestTopicOfTransactionsIsCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, requests := beside(), 0
		create := newTopicCreator(t.Context(), cluster.RequestorFunc(func(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
			requests += int(req.(*kmsg.FindCoordinatorRequest).CoordinatorType)
			return req.ResponseKind(), nil
		}))
		for _, step := range []struct {
			name   string
			change func()
			want   int
		}{
			{"one sidecar has all listeners", func() { takeAll(&f, 1) }, 0},
			{"a broker has no sidecar", func() { takeAll(&f, 2); f.Live = []int32{1, 2, 3} }, 0},
			{"one broker runs", func() { f.Live = []int32{1} }, 1},
			{"nothing has changed", func() {}, 1},
			{"two brokers run", func() { f.Live = []int32{1, 2} }, 2},
			{"after a pause", func() { time.Sleep(layoutPause) }, 3},
			{"the topic exists", func() { time.Sleep(layoutPause); f.Replicas[TransactionsTopic] = f.Live }, 3},
		} {
			step.change()
			create(f)
			if requests != step.want {
				t.Errorf("%s: %d requests, want %d", step.name, requests, step.want)
			}
		}
	})
}

// settingsFunc is a cluster.Sender that answers only DescribeConfigs.
type settingsFunc func(broker int32) (map[string]string, error)

func (f settingsFunc) Send(_ context.Context, broker int32, _ kmsg.Request) (kmsg.Response, error) {
	values, err := f(broker)
	var r kmsg.DescribeConfigsResponseResource
	for name, value := range values {
		r.Configs = append(r.Configs, kmsg.DescribeConfigsResponseResourceConfig{Name: name, Value: &value})
	}
	return &kmsg.DescribeConfigsResponse{Resources: []kmsg.DescribeConfigsResponseResource{r}}, err
}

// settingsCounter is a broker that counts how often its settings are read.
type settingsCounter struct{ atomic.Int32 }

func (c *settingsCounter) Send(_ context.Context, _ int32, req kmsg.Request) (kmsg.Response, error) {
	if req.Key() == kmsg.Metadata.Int16() {
		return &kmsg.MetadataResponse{Brokers: make([]kmsg.MetadataResponseBroker, 1)}, nil
	}
	if req.(*kmsg.DescribeConfigsRequest).Resources[0].ResourceType == kmsg.ConfigResourceTypeBroker {
		c.Add(1)
	}
	return &kmsg.DescribeConfigsResponse{Resources: make([]kmsg.DescribeConfigsResponseResource, 1)}, nil
}

func TestSettingsAreReadWhenABrokerReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, reads := &Layout{o: Options{Settings: brokersettings.New(zerolog.Nop())}}, &settingsCounter{}
		go l.o.Settings.Run(t.Context(), reads)
		for _, step := range []struct {
			live  []int32
			reads int32
		}{{[]int32{1, 2}, 1}, {[]int32{1, 2}, 1}, {[]int32{1}, 1}, {[]int32{1, 2}, 2}} {
			l.setFacts(&Facts{Placement: Placement{Live: step.live}}, false)
			synctest.Wait()
			if reads.Load() != step.reads {
				t.Errorf("with the brokers %v, the settings were read %d times, want %d", step.live, reads.Load(), step.reads)
			}
		}
	})
}

func addressesByBroker(nodes []Node, brokerOf map[int32]int32) map[int32][]string {
	var f Facts
	f.addSidecars(nodes, brokerOf)
	return f.Sidecars
}

func TestRestartedSidecarKeepsItsBroker(t *testing.T) {
	brokerOf := map[int32]int32{}
	addressesByBroker([]Node{{ID: 1, Broker: 5}}, brokerOf)
	got := addressesByBroker([]Node{{ID: 1, Broker: -1, Addresses: []string{"a:1"}}, {ID: 2, Broker: -1, Addresses: []string{"b:1"}}}, brokerOf)
	if fmt.Sprint(got) != "map[5:[a:1]]" {
		t.Errorf("got %v", got)
	}
}

func TestSecondSidecarDoesNotCount(t *testing.T) {
	first, second := Node{ID: 1, Broker: 5, Addresses: []string{"a:1"}}, Node{ID: 2, Broker: 5, Addresses: []string{"b:1"}, IsLost: true}
	for _, nodes := range [][]Node{{first, second}, {second, first}} {
		if got := addressesByBroker(nodes, map[int32]int32{}); fmt.Sprint(got) != "map[5:[a:1]]" {
			t.Errorf("got %v", got)
		}
	}
}
