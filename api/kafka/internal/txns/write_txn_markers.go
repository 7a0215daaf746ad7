package txns

import (
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// routeWriteTxnMarkers routes a request to kcoord's handler if it names __consumer_offsets, and otherwise to the broker.
func routeWriteTxnMarkers(version int16, body []byte) (call.Route, bool) {
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	req.Version = version
	if err := wire.DecodeRequest(req, body); err != nil {
		return 0, false
	}
	for _, m := range req.Markers {
		for _, t := range m.Topics {
			if t.Topic == txn.OffsetsTopic {
				return call.ToHandler, true
			}
		}
	}
	return call.ToBroker, true
}

// BrokerSenderSuffix is the suffix of the client id that a broker's coordinator uses when it sends markers.
const BrokerSenderSuffix = "-txn-marker-sender"

// writeTxnMarkers handles WriteTxnMarkers requests for __consumer_offsets. kcoord writes the markers to its groups. It also
// forwards the request, because the broker stores its own groups in the real __consumer_offsets.
func writeTxnMarkers(k *call.Call, req *kmsg.WriteTxnMarkersRequest) error {
	if strings.HasSuffix(k.Conn.TxnClient().ID, BrokerSenderSuffix) { // a broker coordinates these transactions, so they have no offsets in kcoord's groups
		resp, err := k.Forward(req)
		if err == nil {
			k.CompleteWith(resp)
		}
		return err
	}
	by, err := k.Conn.Caller()
	if err != nil {
		return err
	}
	codes, err := forwardMarkers(k, req)
	if denial, ok := errors.AsType[*access.Denial](err); ok {
		k.CompleteWith(writeTxnMarkersResponse(k, req, nil, denial.Code))
		return nil
	}
	if err == nil {
		writeGroupMarkers(k, req, codes, by)
	}
	return err
}

// writeGroupMarkers writes the markers for kcoord's groups, and adds their results to the broker's codes.
func writeGroupMarkers(k *call.Call, req *kmsg.WriteTxnMarkersRequest, codes map[markerKey]int16, by audit.Caller) {
	var local []kmsg.WriteTxnMarkersRequestMarker // the markers for kcoord's groups, each for one partition
	for _, m := range req.Markers {
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				switch {
				case t.Topic != txn.OffsetsTopic || p < 0 || p >= k.Server.OffsetsPartitions:
				case m.ProducerID < 0 || m.ProducerEpoch < 0: // no record can have a negative producer id or epoch
					codes[markerKey{m.ProducerID, t.Topic, p}] = kerr.UnknownServerError.Code
				default:
					marker := m
					marker.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Partitions: []int32{p}}}
					local = append(local, marker)
				}
			}
		}
	}
	k.ExpectParts(len(local), func(k *call.Call, _ group.Response, err error) kmsg.Response {
		for i, marker := range local {
			key := markerKey{marker.ProducerID, txn.OffsetsTopic, marker.Topics[0].Partitions[0]}
			brokerCode, answered := codes[key]
			switch localCode := markerErrorCode(k.PartOr(i, err)); {
			case localCode != 0 || answered && brokerCode == kerr.UnknownTopicOrPartition.Code:
				codes[key] = localCode
			case !answered: // the broker gave no result, so make the sender retry; kcoord's groups ignore the repeated marker
				codes[key] = kerr.NotLeaderForPartition.Code
			}
		}
		return writeTxnMarkersResponse(k, req, codes, 0)
	})
	for i, marker := range local {
		m := group.Marker{
			Producer: marker.ProducerID, Epoch: marker.ProducerEpoch, Commit: marker.Committed, CoordinatorEpoch: marker.CoordinatorEpoch,
			TransactionVersion: int16(marker.TransactionVersion),
		}
		audit.Line(k.Server.Log, "transactions").Int64("producerId", m.Producer).Bool("commit", m.Commit).Int32("shard", marker.Topics[0].Partitions[0]).
			EmbedObject(by).Str("undo", "not possible").Msg("passed a client's transaction marker to the groups")
		k.Conn.Transactions().Marker(marker.Topics[0].Partitions[0], m, func(resp group.Response, err error) { k.Guard(func() { k.CompletePart(i, resp, err) }) })
	}
}

// markerKey identifies a marker in a response. A response does not distinguish several markers of one producer.
type markerKey struct {
	producer  int64
	topic     string
	partition int32
}

// forwardMarkers sends the request to the broker, and returns the error code of each marker. If a marker is missing in
// the result, it is unknown whether the broker has written it. If the client lacks the rights, the error is a denial.
func forwardMarkers(k *call.Call, req *kmsg.WriteTxnMarkersRequest) (map[markerKey]int16, error) {
	if !k.May(access.ClusterAction, access.Cluster) && !k.May(access.ClusterAlter, access.Cluster) {
		return nil, access.ClusterAction.Denial()
	}
	codes := map[markerKey]int16{}
	if isConnected := k.Conn.ConnectToBroker() == nil; !isConnected {
		return codes, nil
	}
	resp, err := k.Conn.AskBroker().Ask(req)
	if err != nil {
		return nil, err
	}
	for _, m := range resp.(*kmsg.WriteTxnMarkersResponse).Markers { // the broker may return them in any order
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == kerr.ClusterAuthorizationFailed.Code { // the cached right is stale
					return nil, access.ClusterAction.Denial()
				}
				codes[markerKey{m.ProducerID, t.Topic, p.Partition}] = p.ErrorCode
			}
		}
	}
	return codes, nil
}

// writeTxnMarkersResponse returns one code for each producer and partition, as Kafka does. If the result is unknown,
// the code makes the sender try again. If denial is not 0, all partitions get this code.
func writeTxnMarkersResponse(k *call.Call, req *kmsg.WriteTxnMarkersRequest, codes map[markerKey]int16, denial int16) kmsg.Response {
	out := kmsg.NewPtrWriteTxnMarkersResponse()
	done := map[markerKey]bool{}
	response := markersResponse{out: out, markers: map[int64]int{}, topics: map[markerKey]int{}}
	for _, m := range req.Markers {
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				key := markerKey{m.ProducerID, t.Topic, p}
				if done[key] {
					continue
				}
				done[key] = true
				code, answered := codes[key]
				switch {
				case denial != 0:
					code = denial
				case answered:
				case t.Topic == txn.OffsetsTopic:
					code = kerr.UnknownTopicOrPartition.Code
				default:
					code = kerr.NotLeaderForPartition.Code
				}
				k.CountError(code)
				topic := response.topic(m.ProducerID, t.Topic)
				topic.Partitions = append(topic.Partitions, kmsg.WriteTxnMarkersResponseMarkerTopicPartition{Partition: p, ErrorCode: code})
			}
		}
	}
	return out
}

// markersResponse builds a WriteTxnMarkers response. Its maps find the markers and topics that the response already contains.
type markersResponse struct {
	out     *kmsg.WriteTxnMarkersResponse
	markers map[int64]int
	topics  map[markerKey]int // each topic's index within its marker, by producer and topic
}

// topic returns a producer's topic. It adds the topic if the response does not contain it.
func (a *markersResponse) topic(producer int64, topic string) *kmsg.WriteTxnMarkersResponseMarkerTopic {
	i, exists := a.markers[producer]
	if !exists {
		i = len(a.out.Markers)
		a.markers[producer] = i
		a.out.Markers = append(a.out.Markers, kmsg.WriteTxnMarkersResponseMarker{ProducerID: producer})
	}
	m := &a.out.Markers[i]
	j, exists := a.topics[markerKey{producer: producer, topic: topic}]
	if !exists {
		j = len(m.Topics)
		a.topics[markerKey{producer: producer, topic: topic}] = j
		m.Topics = append(m.Topics, kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: topic})
	}
	return &m.Topics[j]
}

// markerErrorCode returns the code from a group's shard. If the shard is not available, it returns NOT_LEADER_OR_FOLLOWER, which
// makes Kafka's coordinator send the marker again. A code such as COORDINATOR_NOT_AVAILABLE would make the coordinator give up.
func markerErrorCode(p call.Part) int16 {
	m, ok := p.Resp.(group.Marked)
	if ok && p.Err == nil {
		return m.ErrorCode
	}
	switch c := call.Code(p.Err); c {
	case kerr.CoordinatorLoadInProgress.Code, kerr.CoordinatorNotAvailable.Code, kerr.NotCoordinator.Code:
		return kerr.NotLeaderForPartition.Code
	default:
		return c
	}
}
