package check

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/test/helpers/freeport"
)

// What responds at an advertised address. Any other value is the instance of a sidecar.
const (
	itself  = ""
	nothing = "nothing"
)

const inQuorum = upstream.QuorumPrefix + "a"

const withoutLeader = " without a leader" // a suffix of an instance

// fakeBroker has the listeners PLAINTEXT, for clients, and BROKERS.
type fakeBroker struct {
	client, between string            // what responds on these listeners
	settings        map[string]string // nil if the broker refuses to show them
}

// fakeCluster describes a cluster. The checked sidecar belongs to broker 3.
type fakeCluster struct {
	brokers  map[int32]*fakeBroker // those that are up
	topics   map[string][][]int32  // the replicas of each partition
	hidden   string                // a topic that the account may not describe
	unlisted int32                 // a broker that runs, but lacks the listeners
	version  metadataversion.Version

	kcoord          []string // more settings
	lacksOwnBetween bool     // kcoord's settings have no listener BROKERS

	status *adminpb.DescribeStatusResponse // the answer of the admin API

	// With takesPorts, the sidecar listens where broker 3 is advertised. A listener has moved unless the broker itself answers there.
	takesPorts bool

	advertised map[string]map[int32]string // by listener
}

// finishedCluster has the data brokers 1 and 2, and sidecars on the new brokers 3 and 4.
func finishedCluster() *fakeCluster {
	f := &fakeCluster{
		brokers: map[int32]*fakeBroker{1: {}, 2: {}, 3: {client: inQuorum, between: inQuorum}, 4: {client: inQuorum, between: inQuorum}},
		topics:  map[string][][]int32{"orders": {{1, 2}}},
		status:  owning(1, 1),
		version: metadataversion.V4_3_IV0,
	}
	f.place([]int32{3, 4}, []int32{4, 3})
	for _, b := range f.brokers {
		b.settings = map[string]string{
			"inter.broker.listener.name": "BROKERS", "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,BROKERS:PLAINTEXT", "process.roles": "broker",
			verificationKey: "true", "log.dirs": "/a,/b",
		}
	}
	f.set(cordonKey, "*", 3, 4)
	return f
}

// owning returns the status of a kcoord that owns so many names.
func owning(groups, txns int32) *adminpb.DescribeStatusResponse {
	return &adminpb.DescribeStatusResponse{Groups: &groups, TransactionalIds: &txns}
}

// leaveToBrokers makes the brokers the only coordinators.
func (f *fakeCluster) leaveToBrokers() {
	f.status = owning(0, 0)
	f.status.NewGroupsAtBroker, f.status.NewTxnsAtBroker = new(true), new(true)
}

// leaveBySettings is leaveToBrokers for a kcoord that does not report where new names go.
func (f *fakeCluster) leaveBySettings() {
	f.status, f.kcoord = owning(0, 0), append(f.kcoord, "broker.groups=.*", "broker.transactional.ids=.*")
}

// place gives both internal topics the same replicas.
func (f *fakeCluster) place(partitions ...[]int32) {
	f.topics[sidecars.OffsetsTopic], f.topics[sidecars.TransactionsTopic] = partitions, partitions
}

func (f *fakeCluster) set(key, value string, ids ...int32) {
	for _, id := range ids {
		f.brokers[id].settings[key] = value
	}
}

// check starts the cluster and runs all checks.
func (f *fakeCluster) check(t *testing.T) []Finding {
	t.Helper()
	return All(t.Context(), load(t, f.start(t)...), "", f.status, answering(&adminpb.ClusterFeatures{}))
}

// start returns the settings of the sidecar.
func (f *fakeCluster) start(t *testing.T) []string {
	servers := map[*kfake.Cluster][2]string{} // the listener and the instance
	listen := func(listener, instance string) string {
		if instance == nothing {
			return freeport.Address()
		}
		server := startBroker(t)
		servers[server] = [2]string{listener, instance}
		return server.ListenAddrs()[0]
	}
	f.advertised = map[string]map[int32]string{"PLAINTEXT": {}, "BROKERS": {}}
	for id, b := range f.brokers {
		f.advertised["PLAINTEXT"][id], f.advertised["BROKERS"][id] = listen("PLAINTEXT", b.client), listen("BROKERS", b.between)
	}
	addresses := func(listener, instance string) (front, upstream string) {
		front = f.advertised[listener][3]
		switch {
		case instance != itself:
		case f.takesPorts:
			return front, freeport.Address()
		default:
			front = freeport.Address()
		}
		return front, listen(listener, itself)
	}
	front, upstream := addresses("PLAINTEXT", f.brokers[3].client)
	settings := []string{"upstream=" + upstream, "listeners=PLAINTEXT://" + front}
	if !f.lacksOwnBetween {
		front, upstream := addresses("BROKERS", f.brokers[3].between)
		settings[1] += ",BROKERS://" + front
		settings = append(settings, "listener.security.protocol.map=BROKERS:PLAINTEXT", "listener.name.brokers.upstream="+upstream)
	}
	if f.takesPorts {
		settings = append(settings, "sidecar.takes.port=true", fmt.Sprint("sidecar.broker.user=", os.Geteuid()))
	}
	for server, as := range servers {
		f.serve(t, server, as[0], as[1])
	}
	return append(settings, f.kcoord...)
}

func (f *fakeCluster) serve(t *testing.T, server *kfake.Cluster, listener, instance string) {
	conn, err := upstream.Connect(t.Context(), server.ListenAddrs()[0], upstream.Account{})
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
	server.Control(func(r kmsg.Request) (kmsg.Response, error, bool) {
		server.KeepControl()
		switch resp := r.ResponseKind().(type) {
		case *kmsg.ApiVersionsResponse:
			resp.ApiKeys = conn.Versions.ApiKeys
			resp.FinalizedFeatures = []kmsg.ApiVersionsResponseFinalizedFeature{{Name: "metadata.version", MaxVersionLevel: f.version.Level()}}
			upstream.SetInstance(resp, strings.TrimSuffix(instance, withoutLeader))
			upstream.SetHasLeader(resp, !strings.HasSuffix(instance, withoutLeader))
			return resp, nil, true
		case *kmsg.MetadataResponse:
			return f.metadata(r.(*kmsg.MetadataRequest), listener), nil, true
		case *kmsg.DescribeConfigsResponse:
			for _, of := range r.(*kmsg.DescribeConfigsRequest).Resources {
				resp.Resources = append(resp.Resources, f.configs(of))
			}
			return resp, nil, true
		}
		return nil, nil, false
	})
}

func (f *fakeCluster) metadata(req *kmsg.MetadataRequest, listener string) *kmsg.MetadataResponse {
	fake := clustertest.Broker{Topics: map[string]clustertest.Topic{}}
	for _, id := range slices.Sorted(maps.Keys(f.brokers)) {
		fake.Nodes = append(fake.Nodes, clustertest.NodeAt(id, f.advertised[listener][id]))
	}
	for name, replicas := range f.topics {
		fake.Topics[name] = clustertest.Topic{Partitions: int32(len(replicas)), Replicas: replicas}
	}
	fake.Topics[f.hidden] = clustertest.Topic{IsHidden: true}
	resp := fake.Metadata(req)
	resp.ClusterID, resp.ControllerID = new("fake"), 3
	if f.unlisted != 0 && len(f.topics) == 0 {
		resp.ControllerID = f.unlisted
	}
	for _, t := range resp.Topics {
		for i, p := range t.Partitions {
			if p.Replicas[0] == f.unlisted {
				t.Partitions[i].ErrorCode = kerr.ListenerNotFound.Code
			}
		}
	}
	return resp
}

func (f *fakeCluster) configs(of kmsg.DescribeConfigsRequestResource) kmsg.DescribeConfigsResponseResource {
	one := kmsg.DescribeConfigsResponseResource{ResourceType: of.ResourceType, ResourceName: of.ResourceName}
	values := map[string]string{}
	switch id, _ := strconv.Atoi(of.ResourceName); {
	case of.ResourceType != kmsg.ConfigResourceTypeBroker:
	case of.ResourceName == "": // the defaults of all brokers
	case f.brokers[int32(id)].settings == nil:
		one.ErrorCode = kerr.ClusterAuthorizationFailed.Code
	default:
		values["offsets.retention.minutes"], values["transactional.id.expiration.ms"] = "10080", "604800000"
		values["advertised.listeners"] = fmt.Sprintf("PLAINTEXT://%s,BROKERS://%s", f.advertised["PLAINTEXT"][int32(id)], f.advertised["BROKERS"][int32(id)])
		for key, value := range f.brokers[int32(id)].settings {
			if strings.HasPrefix(value, "+") { // more entries for a list
				value = values[key] + "," + value[1:]
			}
			values[key] = value
		}
	}
	for key, value := range values {
		one.Configs = append(one.Configs, kmsg.DescribeConfigsResponseResourceConfig{Name: key, Value: &value})
	}
	return one
}
