package check

import (
	"crypto/x509"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
	"github.com/kcoord/kcoord/test/helpers/freeport"
)

func startBroker(t *testing.T, opts ...kfake.Opt) *kfake.Cluster {
	t.Helper()
	b, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(1), kfake.SeedTopics(1, "t")}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	return b
}

// run runs all checks with settings of the form KEY=VALUE.
func run(t *testing.T, settings ...string) []Finding {
	t.Helper()
	return All(t.Context(), load(t, settings...), "", nil, answering(&adminpb.ClusterFeatures{}))
}

func load(t *testing.T, settings ...string) config.Config {
	t.Helper()
	var sources config.Sources
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		sources.Flags = append(sources.Flags, config.Setting{Key: key, Value: value})
	}
	planned, err := config.Load(sources)
	if err != nil {
		t.Fatal(err)
	}
	return planned
}

// expect checks that one of the findings has this level and contains this text.
func expect(t *testing.T, all []Finding, level Level, text string) {
	t.Helper()
	for _, f := range all {
		if f.Level == level && strings.Contains(f.Text, text) {
			return
		}
	}
	t.Errorf("no %s with %q in %v", level, text, all)
}

func TestNoBroker(t *testing.T) {
	t.Parallel()
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	all := run(t, "upstream="+freeport.Address(), "listen="+busy.Addr().String(), "advertise=0.0.0.0:9092", "data=/proc/kcoord")
	expect(t, all, Fail, "kcoord cannot listen on "+busy.Addr().String())
	expect(t, all, Fail, "Clients cannot connect to 0.0.0.0:9092")
	expect(t, all, Fail, "/proc cannot be written")
	expect(t, all, Fail, "No broker responds on ")
}

// TestOtherService runs the checks with the address of a service that is neither Kafka nor kcoord. This service
// closes every connection.
func TestOtherService(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	go func() {
		for {
			nc, err := other.Accept()
			if err != nil {
				return
			}
			nc.Close()
		}
	}()
	all := run(t, "upstream="+freeport.Address(), "listen="+other.Addr().String())
	expect(t, all, Fail, "kcoord cannot listen on "+other.Addr().String())
	expect(t, run(t, "upstream="+other.Addr().String(), "listen=127.0.0.1:0"), Fail, "No broker responds on ")
}

func TestBrokerWithDefaultSettings(t *testing.T) {
	b := startBroker(t, kfake.BrokerConfigs(map[string]string{"transaction.partition.verification.enable": "true", "offsets.retention.minutes": "99999"}))
	client, err := kgo.NewClient(kgo.SeedBrokers(b.ListenAddrs()...), kgo.ConsumerGroup("reading"), kgo.ConsumeTopics("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		for !client.PollFetches(t.Context()).IsClientClosed() && t.Context().Err() == nil {
		}
	}()
	defer func() { client.Close(); <-done }()
	for joined := false; !joined; { // wait until the group has a member
		listed, err := kadm.NewClient(client).ListGroups(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		joined = listed["reading"].State != "" && listed["reading"].State != "Empty"
	}
	all := run(t, "upstream="+b.ListenAddrs()[0], "listen="+freeport.Address(), "data="+filepath.Join(t.TempDir(), "a", "b"))
	expect(t, all, OK, "kcoord can listen on ")
	expect(t, all, OK, "does not exist yet, but kcoord can create it")
	expect(t, all, OK, "for a sync (median of ")
	expect(t, all, OK, "responds. It belongs to cluster ")
	expect(t, all, OK, "versions are new enough")
	expect(t, all, Warn, "The broker does not advertise kcoord's address")
	expect(t, all, OK, "The broker's groups (1) stay there until you move them")
	expect(t, all, OK, "may move groups and transactional ids")
	expect(t, all, OK, "kcoord uses offsets.retention.minutes=99999 (from broker 0)")
	expect(t, all, OK, "The clock shows ")
	for _, f := range all {
		if f.Level == Fail {
			t.Errorf("%s", f.Text)
		}
	}
}

func TestGroupsThatStay(t *testing.T) {
	b := startBroker(t)
	b.ControlKey(16, func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		resp := r.ResponseKind().(*kmsg.ListGroupsResponse)
		for name, of := range map[string]string{"old": "classic", "new": "consumer", "queue": "share", "unknown": ""} {
			resp.Groups = append(resp.Groups, kmsg.ListGroupsResponseGroup{Group: name, GroupType: of, GroupState: "Empty"})
		}
		return resp, nil, true
	})
	all := run(t, "upstream="+b.ListenAddrs()[0], "listen="+freeport.Address())
	expect(t, all, OK, "The broker's groups (3) stay there")
	expect(t, all, OK, "(1) work through kcoord, but always stay with the broker: queue (share).")
}

func TestRightToReadGroupSettings(t *testing.T) {
	b := startBroker(t)
	b.ControlKey(32, func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		of, resp := r.(*kmsg.DescribeConfigsRequest).Resources[0], r.ResponseKind().(*kmsg.DescribeConfigsResponse)
		resp.Resources = []kmsg.DescribeConfigsResponseResource{{ErrorCode: kerr.GroupAuthorizationFailed.Code, ResourceType: of.ResourceType, ResourceName: of.ResourceName}}
		return resp, nil, of.ResourceType == kmsg.ConfigResourceTypeGroupConfig
	})
	expect(t, run(t, "upstream="+b.ListenAddrs()[0], "listen="+freeport.Address()), Warn, "lacks DescribeConfigs on all groups")
}

func TestBrokerWithoutRights(t *testing.T) {
	b := startBroker(t, kfake.NumBrokers(3))
	refuse := func(key int16, answer func(kmsg.Request) kmsg.Response) {
		b.ControlKey(key, func(r kmsg.Request) (kmsg.Response, error, bool) { b.KeepControl(); return answer(r), nil, true })
	}
	refuse(32, func(r kmsg.Request) kmsg.Response {
		resp := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
		for _, of := range r.(*kmsg.DescribeConfigsRequest).Resources {
			one := kmsg.NewDescribeConfigsResponseResource()
			one.ErrorCode, one.ResourceType, one.ResourceName = kerr.ClusterAuthorizationFailed.Code, of.ResourceType, of.ResourceName
			resp.Resources = append(resp.Resources, one)
		}
		return resp
	})
	refuse(22, func(r kmsg.Request) kmsg.Response {
		return &kmsg.InitProducerIDResponse{Version: r.GetVersion(), ErrorCode: kerr.ClusterAuthorizationFailed.Code}
	})
	refuse(12, func(r kmsg.Request) kmsg.Response {
		return &kmsg.HeartbeatResponse{Version: r.GetVersion(), ErrorCode: kerr.GroupAuthorizationFailed.Code}
	})
	all := run(t, "upstream="+b.ListenAddrs()[0], "listen="+freeport.Address())
	expect(t, all, Warn, "lacks Read on all groups, so kcoord can neither move nor mirror them")
	expect(t, all, Fail, "None of the brokers (")
	expect(t, all, Warn, "The broker's settings cannot be read (CLUSTER_AUTHORIZATION_FAILED)")
	expect(t, all, Warn, "No offset expires, because a broker does not show its offsets.retention.minutes: grant kcoord's account DescribeConfigs on the cluster")
	expect(t, all, Fail, "lacks IdempotentWrite on the cluster")
	expect(t, all, OK, "so kcoord checks the rights of clients")
	expect(t, all, Fail, "lets every client without a login get producer ids")
	expect(t, all, Warn, "The data folder was not checked")
	expect(t, all, OK, "The broker has no groups")
}

func TestCertificateExpiry(t *testing.T) {
	ca := ssltest.NewCA(t, "ca")
	for left, want := range map[time.Duration]Level{-time.Minute: Fail, time.Hour: Warn, 2 * expiryNotice: OK} {
		keystore := ca.Sign(t, &x509.Certificate{NotAfter: time.Now().Add(left)}).Keystore
		all := run(t, "upstream="+freeport.Address(), "listeners=SSL://127.0.0.1:0", "ssl.keystore.location="+keystore)
		expect(t, all, want, "The certificate in ssl.keystore")
	}
}

// TestUnsafeSettings expects the same warnings and refusals as from kcoord serve.
func TestUnsafeSettings(t *testing.T) {
	ca, broker := ssltest.NewCA(t, "ca"), "upstream="+freeport.Address()
	all := run(t, broker, "admin=:0", "listeners=SSL://127.0.0.1:0", "ssl.client.auth=required",
		"ssl.keystore.location="+ca.Issue(t, "server").Keystore, "ssl.truststore.location="+ca.Truststore)
	expect(t, all, Warn, "sees all clients of listener SSL as User:ANONYMOUS")
	expect(t, all, Fail, "cannot identify callers from the network")
	expect(t, run(t, broker, "listen=127.0.0.1:0", "admin.tokens.file="+t.TempDir()), Fail, "admin.tokens.file")
}
