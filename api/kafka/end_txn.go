package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// endTxn handles EndTxn requests. Since version 5, clients use transaction version 2: the response has the producer's
// next epoch (KIP-890).
func (k *call) endTxn(body []byte) error {
	req := kmsg.NewPtrEndTxnRequest()
	req.Version = k.version
	if err := wire.DecodeRequest(req, body); err != nil {
		return err
	}
	if !k.authorize(access.TxnWrite, req.TransactionalID, endTxnResponse) {
		return nil
	}
	end := txn.End{Client: k.c.controlClient(req.TransactionalID), EndTxnRequest: req, TransactionVersion: 1}
	if k.version >= 5 {
		end.TransactionVersion = 2
		end.PredatesTerm = false // the epoch shows whether the request is late
	}
	k.askTxn(end, endTxnResponse)
	return nil
}

func endTxnResponse(k *call, resp group.Response, err error) kmsg.Response {
	out, ok := resp.(*kmsg.EndTxnResponse)
	if err != nil || !ok {
		out = kmsg.NewPtrEndTxnResponse()
		out.ErrorCode, out.ProducerID, out.ProducerEpoch = code(err), -1, -1
	}
	out.ErrorCode = k.txnCode(out.ErrorCode)
	return out
}
