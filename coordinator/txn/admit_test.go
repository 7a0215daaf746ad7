package txn

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/model/ownership"
)

// TestAdmitDuringMove checks that no request of a client or an operator slips past a move.
func TestAdmitDuringMove(t *testing.T) {
	requests := []Request{
		Init{InitProducerIDRequest: &kmsg.InitProducerIDRequest{TransactionalID: new("x")}},
		AddPartitions{AddPartitionsToTxnRequestTransaction: &kmsg.AddPartitionsToTxnRequestTransaction{TransactionalID: "x"}},
		AddOffsets{AddOffsetsToTxnRequest: &kmsg.AddOffsetsToTxnRequest{TransactionalID: "x"}},
		AddImplicit{TransactionalID: "x"},
		BeginWrite{TransactionalID: "x"},
		VerifyOffsets{TransactionalID: "x"},
		BeginOffsets{VerifyOffsets: VerifyOffsets{TransactionalID: "x"}},
		End{EndTxnRequest: &kmsg.EndTxnRequest{TransactionalID: "x"}},
		Describe{TransactionalID: "x"},
		Explain{TransactionalID: "x"},
		ForceEnd{TransactionalID: "x"},
	}
	for serves, want := range map[ownership.Owner]error{
		ownership.Kcoord: nil, ownership.Nobody: ownership.ErrHeld, ownership.Broker: ownership.ErrAtBroker,
	} {
		h := harnessAfter(t, "init")
		if !h.Machine.Owns("x") {
			t.Error("kcoord does not own the id before the move")
		}
		own := &h.Machine.dir.Find("x").own
		own.Handle(h.Now, true, ownership.Log{Move: ownership.Move{Phase: "test", Serves: serves}}, func(key, value []byte) { own.Apply(0, key, value) })
		expect := func(req Request, want error) {
			err := h.Machine.Admit(h.Now, req)
			if !errors.Is(err, want) {
				t.Errorf("%T while %v serves: got %v, want %v", req, serves, err, want)
			}
		}
		for _, req := range requests {
			expect(req, want)
		}
		expect(ForceEnd{TransactionalID: "x", timedOut: true}, nil)
	}
}
