package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// routeInitProducerID forwards requests without a transactional id, which idempotent producers send. There is one
// exception: kcoord itself refuses a producer id without an epoch, and an epoch without a producer id, because some
// brokers accept them.
func routeInitProducerID(version int16, body []byte) (route, bool) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version = version
	if err := wire.DecodeRequest(req, body); err != nil {
		return 0, false
	}
	if req.TransactionalID == nil && (req.ProducerID == -1) == (req.ProducerEpoch == -1) {
		return toBroker, true
	}
	return toHandler, true
}

// initProducerID handles InitProducerId requests with a transactional id. Since version 3, they may contain the current
// producer id and epoch (KIP-360).
func (k *call) initProducerID(body []byte) error {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version = k.version
	if err := wire.DecodeRequest(req, body); err != nil {
		return err
	}
	if req.TransactionalID == nil {
		return k.refuseIdempotent(req)
	}
	if k.authorize(access.TxnWrite, *req.TransactionalID, initProducerIDResponse) {
		k.askTxn(txn.Init{Client: k.c.controlClient(*req.TransactionalID), InitProducerIDRequest: req}, initProducerIDResponse)
	}
	return nil
}

func initProducerIDResponse(k *call, resp group.Response, err error) kmsg.Response {
	out, ok := resp.(*kmsg.InitProducerIDResponse)
	if err != nil || !ok {
		out = kmsg.NewPtrInitProducerIDResponse()
		out.ErrorCode, out.ProducerID, out.ProducerEpoch = code(err), -1, -1
	}
	out.ErrorCode = k.txnCode(out.ErrorCode)
	return out
}

// refuseIdempotent answers an invalid request without a transactional id. As in Kafka, an authorization error takes
// precedence. WRITE on any topic is enough, and no test request can check that. So the broker gets the request itself.
func (k *call) refuseIdempotent(req *kmsg.InitProducerIDRequest) error {
	out := kmsg.NewPtrInitProducerIDResponse()
	out.ErrorCode, out.ProducerID, out.ProducerEpoch = codeInvalidRequest, -1, -1
	if k.c.authorizes() {
		resp, err := k.c.askBroker().Ask(req)
		if err != nil {
			return err
		}
		if resp.(*kmsg.InitProducerIDResponse).ErrorCode == codeClusterAuthorizationFailed {
			out.ErrorCode = codeClusterAuthorizationFailed
		}
	}
	k.countError(out.ErrorCode)
	k.completeWith(out)
	return nil
}
