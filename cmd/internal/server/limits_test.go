package server

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/cluster/brokersettings"
	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

func startGenerousBroker(t *testing.T) *kfake.Cluster {
	broker := must(kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"),
		kfake.BrokerConfigs(map[string]string{"transaction.max.timeout.ms": "3600000"})))
	t.Cleanup(broker.Close)
	return broker
}

// initWithTimeout returns the first final answer to an InitProducerId.
func initWithTimeout(t *testing.T, all []*testNode, timeout time.Duration) (err error) {
	t.Helper()
	eventually(t, func() error {
		for _, n := range all {
			req := kmsg.NewPtrInitProducerIDRequest()
			req.TransactionalID, req.TransactionTimeoutMillis = new("job"), int32(timeout.Milliseconds())
			if err = kerr.ErrorForCode(ask[*kmsg.InitProducerIDResponse](t, n, 4, req).ErrorCode); !kerr.IsRetriable(err) {
				return nil
			}
		}
		return err
	})
	return err
}

func TestTransactionOfAnHour(t *testing.T) {
	t.Parallel()
	g := gatewayOf(startGenerousBroker(t))
	all := startQuorum(t, g, g, g)
	for _, n := range all {
		eventually(t, func() error { return n.logs("kcoord uses transaction.max.timeout.ms=3600000 (from broker 0)") })
	}
	check := func(running []*testNode) {
		t.Helper()
		if err := errors.Join(initWithTimeout(t, running, time.Hour),
			expect[error]("the error", initWithTimeout(t, running, time.Hour+time.Second), kerr.InvalidTransactionTimeout)); err != nil {
			t.Error(err)
		}
	}
	check(all)
	leader, followers := findLeader(t, all)
	leader.Kill()
	check(followers)
}

func TestAccountCannotReadLimits(t *testing.T) {
	broker := startGenerousBroker(t)
	broker.ControlKey(int16(kmsg.DescribeConfigs), func(r kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		resp := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
		resp.Resources = []kmsg.DescribeConfigsResponseResource{{ErrorCode: kerr.ClusterAuthorizationFailed.Code}}
		return resp, nil, true
	})
	all := startQuorum(t, gatewayOf(broker))
	eventually(t, func() error {
		return errors.Join(all[0].logs("kcoord cannot tell"), expect[error]("the error", initWithTimeout(t, all, time.Hour), kerr.InvalidTransactionTimeout))
	})
}

func TestNoDefaultLimitWhileBrokersAreDown(t *testing.T) {
	broker := must(kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders")))
	settings := "quorum.listen= authorization.enable=false data=" + t.TempDir() + " " + gatewayOf(broker)
	n := startNode(t, settings)
	eventually(t, func() error { return commit(t, n, 8, "g", 1) })
	n.Kill()
	broker.Close()
	n = startNode(t, settings)
	var err error
	eventually(t, func() error {
		err = kerr.ErrorForCode(ask[*kmsg.JoinGroupResponse](t, n, 5, rawclient.JoinRequest("g", "", time.Hour)).ErrorCode)
		return expect("retriable", kerr.IsRetriable(err), false)
	})
	if !errors.Is(err, kerr.MemberIDRequired) {
		t.Errorf("a join with a session timeout of an hour: %v", err)
	}
}

func TestSIGHUPSetsAndUnsetsALimit(t *testing.T) {
	defer zerolog.SetGlobalLevel(zerolog.GlobalLevel())
	const key = "transaction.max.timeout.ms"
	var sources config.Sources
	var log strings.Builder
	s := &server{
		load: func() (config.Config, error) { return config.Load(sources) }, log: zerolog.New(&log), systemd: newSystemdNotifier(),
		upstream: upstream.Open(upstream.Options{Addr: freeport.Address()}), brokerSettings: brokersettings.New(zerolog.Nop()),
	}
	defer s.upstream.Close()
	s.current = must(s.load())
	check := func(want time.Duration, logged string) {
		t.Helper()
		if got := s.currentConfig().Txn.MaxTimeout; got != want || !strings.Contains(log.String(), logged) {
			t.Errorf("got %s, want %s and %q in %s", got, want, logged, &log)
		}
		log.Reset()
	}
	s.followBrokers(config.Brokers{Values: map[int32]map[string]string{1: {key: "3600000"}}})
	s.reload("SIGHUP")
	check(time.Hour, "=3600000 (from broker 1)")
	sources.Flags = []config.Setting{{Key: key, Value: "60000", Source: "as --set"}}
	s.reload("SIGHUP")
	check(time.Minute, "=60000 (as --set); broker 1 has 3600000. So kcoord is stricter")
	sources.Flags = nil
	s.reload("SIGHUP")
	check(time.Hour, "=3600000 (from broker 1)")
	s.followBrokers(config.Brokers{Values: map[int32]map[string]string{1: {key: "900000"}}})
	check(15*time.Minute, "=900000, like the brokers")
}
