package txns

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// routeInitProducerID forwards requests without a transactional id, which idempotent producers send. There is one
// exception: kcoord itself refuses a producer id without an epoch, and an epoch without a producer id, because some
// brokers accept them.
func routeInitProducerID(version int16, body []byte) (call.Route, bool) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version = version
	if err := wire.DecodeRequest(req, body); err != nil {
		return 0, false
	}
	if req.TransactionalID == nil && (req.ProducerID == -1) == (req.ProducerEpoch == -1) {
		return call.ToBroker, true
	}
	return call.ToHandler, true
}

// initProducerID handles InitProducerId requests with a transactional id. Since version 3, they may contain the current
// producer id and epoch (KIP-360).
func initProducerID(k *call.Call, req *kmsg.InitProducerIDRequest) error {
	if req.TransactionalID == nil {
		return refuseIdempotent(k, req)
	}
	var r txn.Request = txn.Init{Client: k.Conn.ControlClient(*req.TransactionalID), InitProducerIDRequest: req}
	if !passThrough(k, r, req, initProducerIDResponse) && k.Authorize(access.TxnWrite, *req.TransactionalID, initProducerIDResponse) {
		k.AskTxn(r, initProducerIDResponse)
	}
	return nil
}

func initProducerIDResponse(k *call.Call, resp group.Response, err error) kmsg.Response {
	out, ok := resp.(*kmsg.InitProducerIDResponse)
	if err != nil || !ok {
		out = kmsg.NewPtrInitProducerIDResponse()
		out.ErrorCode, out.ProducerID, out.ProducerEpoch = call.Code(err), -1, -1
	}
	out.ErrorCode = k.TxnCode(out.ErrorCode)
	return out
}

// refuseIdempotent answers an invalid InitProducerId request without a transactional id. As in Kafka, an authorization error
// takes precedence. The client is authorized if it has WRITE on any topic, but kcoord can check a right only on a named resource.
// So kcoord sends the client's request to the broker, and looks at whether the broker denies it.
func refuseIdempotent(k *call.Call, req *kmsg.InitProducerIDRequest) error {
	out := kmsg.NewPtrInitProducerIDResponse()
	out.ErrorCode, out.ProducerID, out.ProducerEpoch = kerr.InvalidRequest.Code, -1, -1
	if k.Conn.Authorizes() {
		resp, err := k.Conn.AskBroker().Ask(req)
		if err != nil {
			return err
		}
		if resp.(*kmsg.InitProducerIDResponse).ErrorCode == kerr.ClusterAuthorizationFailed.Code {
			out.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		}
	}
	k.CountError(out.ErrorCode)
	k.CompleteWith(out)
	return nil
}
