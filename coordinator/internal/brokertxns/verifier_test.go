package brokertxns

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/entity"
)

func TestVerifier(t *testing.T) {
	const notAsked = -1
	on := func(action txn.Action, partition int32) txn.Pass {
		return txn.Pass{Action: action, Topics: &txn.Topics{{Name: "t", Partitions: []int32{partition}}}}
	}
	offsets := txn.PassOf(txn.BeginOffsets{VerifyOffsets: txn.VerifyOffsets{Group: "g"}})
	v := New(Options{OffsetsPartitions: func() (int, error) { return 50, nil }})
	for i, s := range []struct {
		pass         txn.Pass
		answer, want int16
	}{
		{on(txn.ActWrite, 0), 0, 0}, // the transaction began before an election
		{on(txn.ActWrite, 0), notAsked, 0},
		{txn.Pass{Action: txn.ActAbort}, notAsked, 0},
		{on(txn.ActWrite, 0), 0, 0}, // the abort has not arrived yet
		{on(txn.ActWrite, 0), 120, 120},
		{on(txn.ActAddPartitions, 1), notAsked, 0},
		{on(txn.ActWrite, 1), notAsked, 0},
		{on(txn.ActWrite, 0), 120, 120},
		{on(txn.ActWrite, 2), 31, 0}, // the account lacks a right
		{offsets, 120, 120},
		{txn.PassOf(txn.AddOffsets{AddOffsetsToTxnRequest: &kmsg.AddOffsetsToTxnRequest{Group: "g"}}), notAsked, 0},
		{offsets, notAsked, 0},
		{on(txn.ActAddImplicit, 3), notAsked, 0},
	} {
		v.o.Coordinator = func(_ context.Context, _ entity.Name, req kmsg.Request) (kmsg.Response, error) {
			question := &req.(*kmsg.AddPartitionsToTxnRequest).Transactions[0]
			if s.answer == notAsked || !question.VerifyOnly {
				t.Errorf("step %d asks %+v", i, question)
			}
			answer := txn.AnswerPartitions(question, func(string, int32) int16 { return s.answer })
			return &kmsg.AddPartitionsToTxnResponse{Transactions: []kmsg.AddPartitionsToTxnResponseTransaction{*answer}}, nil
		}
		codes := make(chan int16, 1)
		v.Check(t.Context(), s.pass, func(code int16) { codes <- code })
		if got := <-codes; got != s.want {
			t.Errorf("step %d: code %d, want %d", i, got, s.want)
		}
	}
}
