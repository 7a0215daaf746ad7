package kafka

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
	"github.com/kcoord/kcoord/internal/peer/reroute"
)

// pipedGateway runs a test with fake time. Its port belongs to a gateway, and gives each connection to a broker to the test.
func pipedGateway(t *testing.T, test func(t *testing.T, s saslServer, brokers chan net.Conn)) {
	runWithSASL(t, 0, func(t *testing.T, s saslServer) {
		brokers := make(chan net.Conn, 9)
		running, end := context.WithCancel(t.Context())
		defer end() // after a failure, the shutdown would wait for the brokers
		s.port.listener = &Listener{Gateway: &proxy.Gateway{}, Dial: func(context.Context, int32, *x509.Certificate) (net.Conn, error) {
			near, far := net.Pipe()
			context.AfterFunc(running, func() { far.Close() })
			brokers <- far
			return near, nil
		}}
		test(t, s, brokers)
	})
}

func plainRecord(acks int16) *kmsg.ProduceRequest {
	req := produce(nil, records(&kmsg.InitProducerIDResponse{ProducerID: -1}, false), to("t", [16]byte{}, 0))
	req.Acks = acks
	return req
}

func received(t *testing.T, broker net.Conn) []byte {
	t.Helper()
	request, err := readFrame(broker)
	if err != nil {
		t.Fatal(err)
	}
	return request
}

// TestReroute moves a broker while a producer has one request at the broker, and sends the next one.
func TestReroute(t *testing.T) {
	pipedGateway(t, func(t *testing.T, s saslServer, brokers chan net.Conn) {
		gate := reroute.NewGate(nil)
		s.port.node, s.port.gate = 1, gate
		gate.Set(reroute.Assigned)
		producer, record := s.connect(), plainRecord(-1)
		first := producer.send(7, record)
		broker := <-brokers
		request := received(t, broker)

		gate.Set(reroute.Draining)
		producer.send(7, record)
		synctest.Wait()
		if !gate.IsClaimed() {
			t.Error("the broker may move before it has answered")
		}
		broker.Write(answerTo(request, clustertest.Encode(record.ResponseKind())))
		recv[*kmsg.ProduceResponse](producer, first, record)
		if gate.IsClaimed() {
			t.Error("the broker may not move, although it has answered")
		}

		gate.Set(reroute.Moved)
		broker.SetReadDeadline(time.Now().Add(patience))
		if _, err := readFrame(broker); err == nil {
			t.Error("the held request has reached the broker")
		}
		producer.closed()

		s.connect().send(7, plainRecord(0))
		received(t, <-brokers) // no client would repeat this record
	})
}

// askBroker sends a request that kcoord forwards, and answers it on a new connection to a broker.
func askBroker(c *client, brokers chan net.Conn) (broker net.Conn) {
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	id := c.send(0, req)
	broker = <-brokers
	broker.Write(answerTo(received(c.t.(*testing.T), broker), clustertest.Encode(req.ResponseKind())))
	recv[kmsg.Response](c, id, req)
	return broker
}

func TestOwnPortOutlivesBrokers(t *testing.T) {
	pipedGateway(t, func(t *testing.T, s saslServer, brokers chan net.Conn) {
		member := s.connect()
		askBroker(member, brokers).Close()
		synctest.Wait()
		member.isServed()

		broker, join := askBroker(member, brokers), joinOf("g")
		id := member.send(5, join)
		parked := <-s.coordinator.parked
		broker.Close()
		synctest.Wait()
		parked.reply(kmsg.NewPtrJoinGroupResponse(), nil)
		recv[*kmsg.JoinGroupResponse](member, id, join)

		member.send(0, kmsg.NewPtrListPartitionReassignmentsRequest())
		broker = <-brokers
		received(t, broker)
		broker.Close()
		member.closed() // its request has no response
		synctest.Wait()
		if s.srv.sockets.open.Load() != 0 {
			t.Error("a socket still counts as open")
		}
	})
}

// TestLoginStaysWithItsBroker checks that no request reaches another broker without the client's login.
func TestLoginStaysWithItsBroker(t *testing.T) {
	for _, authorizes := range []bool{false, true} {
		pipedGateway(t, func(t *testing.T, s saslServer, brokers chan net.Conn) {
			s.port.listener.SASL, s.port.listener.Authorize = true, authorizes
			first := make(chan net.Conn, 1)
			go func() {
				broker := <-brokers
				first <- broker
				(&saslBroker{}).serve(broker)
			}()
			member := s.connect().logIn("ok")
			do[*kmsg.FindCoordinatorResponse](member, 3, &kmsg.FindCoordinatorRequest{CoordinatorType: 9}) // needs no right
			(<-first).Close()
			synctest.Wait()
			if !authorizes {
				member.isServed()
				member.send(9, kmsg.NewPtrMetadataRequest())
			}
			member.closed()
			if len(brokers) > 0 {
				t.Error("kcoord has connected to another broker")
			}
		})
	}
}

const voterID = firstGatewayID + 2 // the leader of a fakeQuorum

// newVoter returns a gateway of a quorum. Its brokers answer the clients' requests with the function answer.
func newVoter(t *testing.T, answer func(kmsg.Request) kmsg.Response) *fakeCluster {
	q := &fakeQuorum{}
	q.follow()
	c := newClusterWith(t, q, nil, 1, 2, 3)
	c.with(func() {
		c.body = func(req kmsg.Request) []byte {
			resp := req.ResponseKind()
			if m, ok := resp.(*kmsg.MetadataResponse); ok { // kcoord checks the cluster's id
				m.ClusterID = ptr("fake")
			} else if answer == nil {
				t.Errorf("%s has reached a broker", kmsg.NameForKey(req.Key()))
			} else {
				resp = answer(req)
				resp.SetVersion(req.GetVersion())
			}
			return clustertest.Encode(resp)
		}
	})
	return c
}

func TestDescribeClusterListsVoters(t *testing.T) {
	const ofControllers = 2
	c := newVoter(t, func(req kmsg.Request) kmsg.Response {
		if req.(*kmsg.DescribeClusterRequest).EndpointType == ofControllers {
			return &kmsg.DescribeClusterResponse{ErrorCode: kerr.MismatchedEndpointType.Code}
		}
		return &kmsg.DescribeClusterResponse{ControllerID: 1, Brokers: []kmsg.DescribeClusterResponseBroker{{NodeID: 1}}, ClusterAuthorizedOperations: 7}
	}).client(1)
	for version := range int16(3) {
		r := do[*kmsg.DescribeClusterResponse](c, version, kmsg.NewPtrDescribeClusterRequest())
		if len(r.Brokers) != 2 || r.Brokers[1].NodeID != voterID || r.Brokers[1].Host != "leader" || r.Brokers[1].IsFenced || r.ClusterAuthorizedOperations != 7 {
			t.Errorf("version %d: %+v", version, r)
		}
	}
	if r := do[*kmsg.DescribeClusterResponse](c, 1, &kmsg.DescribeClusterRequest{EndpointType: ofControllers}); len(r.Brokers) > 0 {
		t.Errorf("a response with an error: %+v", r)
	}
}

func TestVoterHasNoReplicas(t *testing.T) {
	c := newVoter(t, nil).client(-1)
	for version := range int16(6) {
		if r := do[*kmsg.DescribeLogDirsResponse](c, version, kmsg.NewPtrDescribeLogDirsRequest()); r.ErrorCode != 0 || len(r.Dirs) > 0 {
			t.Errorf("DescribeLogDirs %d: %+v", version, r)
		}
	}
	move := &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{
		{Dir: "/data", Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: []int32{4}}}},
	}}
	for version := range int16(3) {
		if p := do[*kmsg.AlterReplicaLogDirsResponse](c, version, move).Topics[0].Partitions[0]; p.Partition != 4 || p.ErrorCode != kerr.LogDirNotFound.Code {
			t.Errorf("AlterReplicaLogDirs %d: %+v", version, p)
		}
	}
	producers := &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "t", Partitions: []int32{4}}}}
	if p := do[*kmsg.DescribeProducersResponse](c, 0, producers).Topics[0].Partitions[0]; p.Partition != 4 || p.ErrorCode != kerr.NotLeaderForPartition.Code {
		t.Errorf("DescribeProducers: %+v", p)
	}
}

func TestBrokersPortKeepsItsLogDirs(t *testing.T) {
	c := newVoter(t, func(kmsg.Request) kmsg.Response {
		return &kmsg.DescribeLogDirsResponse{Dirs: []kmsg.DescribeLogDirsResponseDir{{Dir: "/data"}}}
	})
	if r := do[*kmsg.DescribeLogDirsResponse](c.client(1), 2, kmsg.NewPtrDescribeLogDirsRequest()); len(r.Dirs) != 1 {
		t.Errorf("got %+v", r)
	}
}

func logDirsForJava(t *testing.T) (*Server, bool) {
	voter := newVoter(t, nil)
	dirs := do[*kmsg.DescribeLogDirsResponse](greeted(voter.client(-1)), 4, kmsg.NewPtrDescribeLogDirsRequest()).Dirs
	return voter.srv, len(dirs) == 1 && dirs[0].ErrorCode == 0 && len(dirs[0].Topics) == 0
}

// configsOfBroker2 answers DescribeConfigs as broker 2 does. All its resources get the code.
func configsOfBroker2(code int16) func(kmsg.Request) kmsg.Response {
	return func(req kmsg.Request) kmsg.Response {
		resp := kmsg.NewPtrDescribeConfigsResponse()
		for _, r := range req.(*kmsg.DescribeConfigsRequest).Resources {
			found := kmsg.DescribeConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: code}
			switch {
			case code != 0, r.ResourceType == kmsg.ConfigResourceTypeTopic:
			case r.ResourceName != "2":
				found.ErrorCode = kerr.InvalidRequest.Code
			default:
				found.Configs = []kmsg.DescribeConfigsResponseResourceConfig{
					{Name: "log.retention.hours", Value: ptr("168"), Source: kmsg.ConfigSourceDefaultConfig},
					{Name: "node.id", Value: ptr("2"), Source: kmsg.ConfigSourceStaticBrokerConfig},
					{Name: "log.dirs", Value: ptr("/data"), Source: kmsg.ConfigSourceStaticBrokerConfig},
					{Name: "num.io.threads", Value: ptr("9"), Source: kmsg.ConfigSourceDynamicBrokerConfig},
				}
			}
			resp.Resources = append(resp.Resources, found)
		}
		return resp
	}
}

func TestSettingsOfAVoter(t *testing.T) {
	id := fmt.Sprint(voterID)
	req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: id},
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: id},
		{ResourceType: kmsg.ConfigResourceTypeBrokerLogger, ResourceName: id},
	}}
	c := newVoter(t, configsOfBroker2(0)).client(-1)
	for version := range int16(5) {
		var got []string
		for _, r := range do[*kmsg.DescribeConfigsResponse](c, version, req).Resources {
			got = append(got, fmt.Sprint(r.ResourceType, " ", r.ResourceName, " ", r.ErrorCode))
			for _, config := range r.Configs {
				isDefault := config.IsDefault || config.Source == kmsg.ConfigSourceDefaultConfig
				got = append(got, fmt.Sprintf("%s=%s read-only:%t default:%t", config.Name, *config.Value, config.ReadOnly, isDefault))
			}
		}
		want := []string{
			"BROKER " + id + " 0", "log.retention.hours=168 read-only:true default:true", "node.id=" + id + " read-only:true default:false",
			"TOPIC " + id + " 0", "BROKER_LOGGER " + id + " 0",
		}
		if !slices.Equal(got, want) {
			t.Errorf("version %d:\n got %q\nwant %q", version, got, want)
		}
	}
	denial := kerr.ClusterAuthorizationFailed.Code
	if r := do[*kmsg.DescribeConfigsResponse](newVoter(t, configsOfBroker2(denial)).client(-1), 4, req).Resources[0]; r.ErrorCode != denial {
		t.Errorf("without the right: %+v", r)
	}
}

func TestVoterOnlyDeletesSettings(t *testing.T) {
	refusal := kerr.InvalidRequest.Code
	c := newVoter(t, func(kmsg.Request) kmsg.Response {
		return &kmsg.IncrementalAlterConfigsResponse{Resources: []kmsg.IncrementalAlterConfigsResponseResource{{ErrorCode: refusal}}}
	}).client(-1)
	for _, tc := range []struct {
		kind kmsg.ConfigResourceType
		id   int32
		op   kmsg.IncrementalAlterConfigOp
		want int16
	}{
		{kmsg.ConfigResourceTypeBroker, voterID, kmsg.IncrementalAlterConfigOpDelete, 0},
		{kmsg.ConfigResourceTypeBroker, voterID, kmsg.IncrementalAlterConfigOpSet, refusal},
		{kmsg.ConfigResourceTypeBroker, 2, kmsg.IncrementalAlterConfigOpDelete, refusal},
		{kmsg.ConfigResourceTypeTopic, voterID, kmsg.IncrementalAlterConfigOpDelete, refusal},
	} {
		req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: tc.kind, ResourceName: fmt.Sprint(tc.id),
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "a", Op: kmsg.IncrementalAlterConfigOpDelete}, {Name: "b", Op: tc.op}},
		}}}
		if code := do[*kmsg.IncrementalAlterConfigsResponse](c, 1, req).Resources[0].ErrorCode; code != tc.want {
			t.Errorf("%+v: error %d", tc, code)
		}
	}
}
