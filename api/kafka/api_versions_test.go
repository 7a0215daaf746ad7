package kafka

import (
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/coordinator"
)

// announcedVersions returns the announced versions of each API.
func announcedVersions(r *kmsg.ApiVersionsResponse) map[int16][2]int16 {
	m := map[int16][2]int16{}
	for _, k := range r.ApiKeys {
		m[k.ApiKey] = [2]int16{k.MinVersion, k.MaxVersion}
	}
	return m
}

func apiVersionsRequest() *kmsg.ApiVersionsRequest {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "con-form.x", "1.0-x"
	return req
}

func TestAnnouncedVersions(t *testing.T) {
	s := newTestServer(t, replyOK)
	c := s.client()
	for v := int16(0); v <= 5; v++ {
		got := do[*kmsg.ApiVersionsResponse](c, v, apiVersionsRequest())
		m := announcedVersions(got)
		for key, want := range map[int16][2]int16{
			8: {0, 10}, 9: {0, 10}, 10: {0, 6}, 11: {0, 9}, 12: {0, 4}, 13: {0, 5}, 14: {0, 5}, 15: {0, 6}, 16: {0, 5}, 18: {0, 5}, 42: {0, 3}, 47: {0, 0},
			68: {0, 1}, 69: {0, 1},
		} {
			if m[key] != want {
				t.Errorf("v%d: %s is announced as %v", v, kmsg.NameForKey(key), m[key])
			}
		}
		if _, has := m[88]; has || m[76] != [2]int16{1, 1} { // this broker has share groups, but no streams groups
			t.Errorf("v%d: the heartbeats of streams groups are announced as %v, and those of share groups as %v", v, m[88], m[76])
		}
		for _, f := range got.FinalizedFeatures {
			if f.Name != "transaction.version" {
				t.Errorf("v%d: %s is finalized at the broker's level", v, f.Name)
			}
		}
		if v >= 4 && len(got.SupportedFeatures) == 0 {
			t.Errorf("v%d: no features", v)
		}
	}
}

func TestDevHasNoShareGroups(t *testing.T) {
	s := newTestServer(t, replyOK, func(o *Options) { o.Embedded = true })
	if versions, has := announcedVersions(do[*kmsg.ApiVersionsResponse](s.client(), 4, apiVersionsRequest()))[76]; has {
		t.Errorf("ShareGroupHeartbeat is announced as %v", versions)
	}
}

// TestNoNullsForJava checks that the embedded broker does not announce versions whose responses Kafka's Java clients
// cannot read.
func TestNoNullsForJava(t *testing.T) {
	for _, embedded := range []bool{true, false} {
		s := newNodeServer(t, func(o *Options, _ *coordinator.Options) { o.Embedded = embedded })
		s.topic("t") // sends CreateTopics in version 7
		r := announcedVersions(do[*kmsg.ApiVersionsResponse](s.client(), 4, apiVersionsRequest()))
		_, partitions := r[int16(kmsg.DescribeTopicPartitions)]
		if creates := r[int16(kmsg.CreateTopics)][1]; partitions == embedded || (creates == 4) != embedded {
			t.Errorf("embedded %v: DescribeTopicPartitions %v, CreateTopics up to %d", embedded, partitions, creates)
		}
	}
}

func TestApiVersionsRefusesClients(t *testing.T) {
	s := newTestServer(t, replyOK)
	for _, tc := range []struct {
		version int16
		change  func(*kmsg.ApiVersionsRequest)
		want    int16
	}{
		{3, func(r *kmsg.ApiVersionsRequest) { r.ClientSoftwareName = "" }, 42},
		{3, func(r *kmsg.ApiVersionsRequest) { r.ClientSoftwareVersion = "1." }, 42},
		{3, func(r *kmsg.ApiVersionsRequest) { r.ClientSoftwareName = "con form" }, 42},
		{3, func(r *kmsg.ApiVersionsRequest) { r.ClientSoftwareName = "-x" }, 42},
		{2, func(r *kmsg.ApiVersionsRequest) { r.ClientSoftwareName = "" }, 0},
		{5, func(r *kmsg.ApiVersionsRequest) { r.ClusterID = ptr("kcoord-dev") }, 42},
		{5, func(r *kmsg.ApiVersionsRequest) { r.NodeID = 0 }, 42},
		{5, func(r *kmsg.ApiVersionsRequest) { r.ClusterID, r.NodeID = ptr("kcoord-dev"), 0 }, 0},
		{5, func(r *kmsg.ApiVersionsRequest) { r.ClusterID, r.NodeID = ptr("kcoord-dev"), 1 }, 129},
		{5, func(r *kmsg.ApiVersionsRequest) { r.ClusterID, r.NodeID = ptr("other"), 0 }, 129},
		{4, func(r *kmsg.ApiVersionsRequest) { r.ClusterID, r.NodeID = ptr("other"), 0 }, 0},
	} {
		req := apiVersionsRequest()
		tc.change(req)
		if got := do[*kmsg.ApiVersionsResponse](s.client(), tc.version, req); got.ErrorCode != tc.want || (tc.want != 0) != (len(got.ApiKeys) == 0) {
			t.Errorf("%+v: %d, not %d", req, got.ErrorCode, tc.want)
		}
	}
}

// TestInstanceIsSentToKcoordOnly checks that only kcoord's own commands get the id of the process.
func TestInstanceIsSentToKcoordOnly(t *testing.T) {
	s := newNodeServer(t, func(o *Options, _ *coordinator.Options) { o.Instance = "this one" })
	s.topic("t")
	nc, err := net.Dial("tcp", s.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if got, err := upstream.Instance(t.Context(), nc); got != "this one" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
	if got := do[*kmsg.ApiVersionsResponse](s.client(), 4, apiVersionsRequest()); got.UnknownTags.Len() != 0 {
		t.Errorf("another client gets %d tags that Kafka does not send", got.UnknownTags.Len())
	}
}

// TestApiVersionsInUnknownVersions checks that clients get a response that they can read, and that they can then use
// the connection.
func TestApiVersionsInUnknownVersions(t *testing.T) {
	s := newTestServer(t, replyOK)
	c := s.client()
	for _, v := range []int16{6, 99, 32767, -1, -32768} {
		req := apiVersionsRequest()
		corr := c.send(v, req)
		req.SetVersion(0)
		got := recv[*kmsg.ApiVersionsResponse](c, corr, req)
		if got.ErrorCode != 35 || len(got.ApiKeys) != 1 || announcedVersions(got)[18] != [2]int16{0, 5} {
			t.Errorf("v%d: %+v", v, got)
		}
	}
	if got := do[*kmsg.ApiVersionsResponse](c, 0, apiVersionsRequest()); got.ErrorCode != 0 {
		t.Error(got)
	}
}

// TestAnnouncedTransactionVersion1 checks that the setting lowers the feature, and keeps the versions of Produce that
// running producers need.
func TestAnnouncedTransactionVersion1(t *testing.T) {
	s := newNodeServer(t, func(o *Options, no *coordinator.Options) { o.TransactionVersion, no.Txn.TransactionVersion = 1, 1 })
	got := do[*kmsg.ApiVersionsResponse](s.client(), 4, apiVersionsRequest())
	if r := announcedVersions(got)[0]; r != [2]int16{0, 13} {
		t.Errorf("Produce %v", r)
	}
	for _, f := range got.FinalizedFeatures {
		if f.Name == "transaction.version" && f.MaxVersionLevel != 1 {
			t.Errorf("%+v", f)
		}
	}
}

func TestAnnouncedTransactionAPIs(t *testing.T) {
	s := newNodeServer(t)
	got := do[*kmsg.ApiVersionsResponse](s.client(), 4, apiVersionsRequest())
	for key, want := range map[int16][2]int16{22: {0, 5}, 24: {0, 5}, 25: {0, 4}, 26: {0, 5}, 27: {1, 2}, 28: {0, 6}, 65: {0, 0}, 66: {0, 2}} {
		if announcedVersions(got)[key] != want {
			t.Errorf("API %d: %v", key, announcedVersions(got)[key])
		}
	}
	finalized := map[string]int16{}
	for _, f := range got.FinalizedFeatures {
		finalized[f.Name] = f.MaxVersionLevel
	}
	if finalized["transaction.version"] != 2 || got.FinalizedFeaturesEpoch < 0 {
		t.Errorf("%+v", got)
	}
}
