package brokertxns

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
)

func TestVerifier(t *testing.T) {
	const notAsked = -1
	on := func(action txn.Action, partition int32) txn.Pass {
		return txn.Pass{Action: action, ReportsEnd: action == txn.ActWrite, Topics: &txn.Topics{{Name: "t", Partitions: []int32{partition}}}}
	}
	offsets := txn.PassOf(txn.BeginOffsets{VerifyOffsets: txn.VerifyOffsets{Group: "g"}})
	v := New(Options{OffsetsPartitions: func() (int, error) { return 50, nil }, NoteDoubt: func(txn.NoteDoubt) error { return nil }})
	for i, s := range []struct {
		pass         txn.Pass
		answer, want int16
	}{
		{on(txn.ActWrite, 0), 0, 0}, // the transaction began before an election
		{on(txn.ActWrite, 0), notAsked, 0},
		{txn.Pass{Action: txn.ActAbort, Version: 2}, notAsked, 0},
		{on(txn.ActWrite, 0), 0, 0}, // the abort has not arrived yet
		{on(txn.ActWrite, 0), 120, 120},
		{on(txn.ActAddPartitions, 1), notAsked, 0},
		{on(txn.ActAdded, 1), notAsked, 0},
		{on(txn.ActWrite, 1), notAsked, 0},
		{on(txn.ActWrite, 0), 120, 120},
		{on(txn.ActWrite, 2), 31, 0}, // the account lacks a right
		{offsets, 120, 120},
		{txn.PassOf(txn.AddOffsets{AddOffsetsToTxnRequest: &kmsg.AddOffsetsToTxnRequest{Group: "g"}}), notAsked, 0},
		{offsets, 90, 90}, // the broker has not accepted the group
		{txn.Pass{Action: txn.ActAdded, Group: "g"}, notAsked, 0},
		{offsets, notAsked, 0},
		{on(txn.ActAddImplicit, 3), notAsked, 0},
		{on(txn.ActAddPartitions, 1), notAsked, 0}, // a repetition
		{on(txn.ActWrite, 1), notAsked, 0},
		{txn.Pass{Action: txn.ActInit}, notAsked, 0}, // a new producer fences the old one
		{on(txn.ActAdded, 1), notAsked, 0},           // a late response
		{on(txn.ActAddPartitions, 4), notAsked, 0},   // the broker refuses it
		{on(txn.ActWrite, 4), 90, 90},
		{on(txn.ActAdded, 1), notAsked, 0},
		{on(txn.ActWrite, 1), 90, 90},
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

func TestDoubts(t *testing.T) {
	const all, offsets = "[{__consumer_offsets@broker [7]} {t [0]}]", "[{__consumer_offsets@broker [7]}]"
	for _, c := range []struct {
		steps    string
		describe error
		doubt    string
		code     int16 // of the last request
	}{
		{steps: "init add write answered abort"},
		{steps: "add write answered commit add write answered abort"},
		{steps: "init add write slow abort"},
		{steps: "init add-group offsets answered commit"},
		{steps: "init add write abort", doubt: all},
		{steps: "init add write lost abort", doubt: all},
		{steps: "init add write lost abort abort", doubt: all},
		{steps: "init add write lost commit", doubt: offsets},
		{steps: "init add write lost init add abort"},
		{steps: "init add unreported abort", doubt: all},
		{steps: "init add abort write", doubt: "[{t [0]}]"},
		{steps: "init add write abort commit", doubt: all + offsets},
		{steps: "init add write lost zombie-abort abort", doubt: all},
		{steps: "init add write lost zombie-commit abort", doubt: all},
		{steps: "init add write lost zombie-init add abort", doubt: all},
		{steps: "init add zombie-abort write answered abort"},
		// The transaction is older than the Verifier.
		{steps: "abort", doubt: all},
		{steps: "add abort", doubt: all},
		{steps: "zombie-abort write answered"},
		{steps: "zombie-abort abort", doubt: all},
		{steps: "zombie-commit abort", doubt: all},
		{steps: "init abort", doubt: all},
		{steps: "write answered commit"},
		{steps: "offsets answered commit", doubt: offsets},
		{steps: "abort", describe: kerr.RequestTimedOut, code: kerr.NotCoordinator.Code},
		{steps: "abort heal abort", describe: kerr.RequestTimedOut, doubt: all},
		{steps: "heal-later abort", describe: kerr.RequestTimedOut, doubt: all},
		{steps: "abort", describe: kerr.TransactionalIDAuthorizationFailed},
		{steps: "abort", describe: cluster.ErrUnsupported},
	} {
		synctest.Test(t, func(t *testing.T) {
			doubt, codes, code, epoch := "", make(chan int16, 1), int16(0), int16(1)
			healsAt := time.Now().Add(time.Hour)
			v := New(Options{
				OffsetsPartitions: func() (int, error) { return 50, nil },
				NoteDoubt:         func(r txn.NoteDoubt) error { doubt += fmt.Sprint(r.Topics); return nil },
				Coordinator: func(context.Context, entity.Name, kmsg.Request) (kmsg.Response, error) {
					if c.describe != nil && time.Now().Before(healsAt) {
						return nil, c.describe
					}
					return &kmsg.DescribeTransactionsResponse{TransactionStates: []kmsg.DescribeTransactionsResponseTransactionState{{
						ProducerEpoch: epoch,
						Topics:        []kmsg.DescribeTransactionsResponseTransactionStateTopic{{Topic: "t", Partitions: []int32{0}}, {Topic: txn.OffsetsTopic, Partitions: []int32{7}}},
					}}}, nil
				},
			})
			topics := &txn.Topics{{Name: "t", Partitions: []int32{0}}}
			passes := map[string]txn.Pass{
				"init": {Action: txn.ActInit}, "add": {Action: txn.ActAddPartitions, Topics: topics}, "abort": {Action: txn.ActAbort}, "commit": {Action: txn.ActCommit},
				"write": {Action: txn.ActWrite, Topics: topics, ReportsEnd: true}, "unreported": {Action: txn.ActWrite, Topics: topics},
				"add-group": {Action: txn.ActAddOffsets, Group: "g"}, "offsets": {Action: txn.ActCommitOffsets, Group: "g", ReportsEnd: true},
			}
			for step := range strings.FieldsSeq(c.steps) {
				switch step {
				case "answered", "lost":
					v.EndWrite(txn.EndWrite{Unanswered: step == "lost"})
				case "slow":
					time.AfterFunc(time.Second, func() { v.EndWrite(txn.EndWrite{}) })
				case "heal":
					healsAt = time.Now()
				case "heal-later":
					healsAt = time.Now().Add(10 * time.Second)
				default:
					name, isZombie := strings.CutPrefix(step, "zombie-")
					r := passes[name]
					if !isZombie {
						r.Producer.Epoch = txn.Epoch(epoch)
					}
					if step == "init" {
						epoch++
					}
					v.Check(t.Context(), r, func(code int16) { codes <- code })
					code = <-codes
				}
			}
			if doubt != c.doubt || code != c.code {
				t.Errorf("%s: the doubt is %q and the code %d, want %q and %d", c.steps, doubt, code, c.doubt, c.code)
			}
		})
	}
}
