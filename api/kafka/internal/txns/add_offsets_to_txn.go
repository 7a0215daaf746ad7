package txns

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// addOffsetsToTxn handles AddOffsetsToTxn requests.
func addOffsetsToTxn(k *call.Call, req *kmsg.AddOffsetsToTxnRequest) error {
	var add txn.Request = txn.AddOffsets{Client: k.Conn.ControlClient(req.TransactionalID), AddOffsetsToTxnRequest: req}
	if passThrough(k, add, req, addOffsetsResponse) {
		return nil
	}
	if k.Authorize(access.TxnWrite, req.TransactionalID, addOffsetsResponse) && k.Authorize(access.GroupRead, req.Group, addOffsetsResponse) {
		k.AskTxn(add, addOffsetsResponse)
	}
	return nil
}

func addOffsetsResponse(k *call.Call, resp group.Response, err error) kmsg.Response {
	out, ok := resp.(*kmsg.AddOffsetsToTxnResponse)
	if err != nil || !ok {
		out = kmsg.NewPtrAddOffsetsToTxnResponse()
		out.ErrorCode = call.Code(err)
	}
	out.ErrorCode = k.TxnCode(out.ErrorCode)
	return out
}
