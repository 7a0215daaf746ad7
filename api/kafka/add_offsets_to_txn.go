package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// addOffsetsToTxn handles AddOffsetsToTxn requests.
func (k *call) addOffsetsToTxn(body []byte) error {
	req := kmsg.NewPtrAddOffsetsToTxnRequest()
	req.Version = k.version
	if err := wire.DecodeRequest(req, body); err != nil {
		return err
	}
	if k.authorize(access.TxnWrite, req.TransactionalID, addOffsetsResponse) && k.authorize(access.GroupRead, req.Group, addOffsetsResponse) {
		k.askTxn(txn.AddOffsets{Client: k.c.controlClient(req.TransactionalID), AddOffsetsToTxnRequest: req}, addOffsetsResponse)
	}
	return nil
}

func addOffsetsResponse(k *call, resp group.Response, err error) kmsg.Response {
	out, ok := resp.(*kmsg.AddOffsetsToTxnResponse)
	if err != nil || !ok {
		out = kmsg.NewPtrAddOffsetsToTxnResponse()
		out.ErrorCode = code(err)
	}
	out.ErrorCode = k.txnCode(out.ErrorCode)
	return out
}
