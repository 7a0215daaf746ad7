package coordinator

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/txn"
	txnstate "github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/metadataversion"
)

func (s *txnSite) expectMove(move MoveOptions, status MoveStatus, detail string) {
	s.t.Helper()
	r := s.move(move)
	if r.Status != status || !strings.Contains(r.Detail, detail) {
		s.t.Fatalf("got %+v, want %s: %s", r, status, detail)
	}
}

func (s *txnSite) expectOwner(want ownership.Owner) {
	s.t.Helper()
	if a, err := s.Owner(s.t.Context(), ownership.Question{Name: entity.Name{Kind: entity.Txn, ID: "x"}}); err != nil || a.Owner != want {
		s.t.Fatalf("the owner is %v, and not %v: %v", a.Owner, want, err)
	}
}

func (s *txnSite) notes() txn.MoveNotes {
	all, err := s.TxnMoveNotes()
	if err != nil {
		s.t.Fatal(err)
	}
	return all["x"]
}

// sendToBroker imitates api/kafka for an InitProducerId or an EndTxn of version 2 that the broker accepts. It
// returns the producer in the response.
func (s *txnSite) sendToBroker(action txn.Action, p txn.Producer) (issued txn.Producer) {
	s.t.Helper()
	pass := txn.Pass{TransactionalID: "x", Producer: p, Action: action, Version: 2}
	passage, _ := txnAsk[txn.Passage](s.Node, pass)
	s.broker.set(func() {
		s.broker.producer.Epoch++
		issued, s.broker.state = s.broker.producer, "CompleteCommit"
		if action == txn.ActInit {
			s.broker.state = "Empty"
		}
	})
	if !passage.AwaitsMove {
		return issued
	}
	pass.Action, pass.Issued = txn.ActMove, issued
	passage, failed := txnAsk[txn.Passage](s.Node, pass)
	if failed {
		s.t.Fatal("the move has failed")
	}
	return passage.Next
}

// commit runs a transaction of version 2 at kcoord, and returns the producer for the next one.
func (s *txnSite) commit(p txn.Producer) txn.Producer {
	s.t.Helper()
	add := txn.AddImplicit{TransactionalID: "x", Producer: p, Topics: []txn.Topic{{Name: "t", Partitions: []int32{0}}}}
	r, failed := txnAsk[txn.Result](s.Node, add)
	if failed || r.Code != 0 {
		s.t.Fatalf("the records of %v: %+v", p, r)
	}
	return s.end(p)
}

func (s *txnSite) end(p txn.Producer) txn.Producer {
	s.t.Helper()
	resp, failed := endOf(s.Node, "x", &kmsg.InitProducerIDResponse{ProducerID: int64(p.ID), ProducerEpoch: int16(p.Epoch)}, true)
	if failed || resp.ErrorCode != 0 {
		s.t.Fatalf("the commit of %v: %+v", p, resp)
	}
	return txn.Producer{ID: txn.ProducerID(resp.ProducerID), Epoch: txn.Epoch(resp.ProducerEpoch)}
}

// take returns the producer after a take without an error.
func (s *txnSite) take() txn.Producer {
	s.t.Helper()
	s.expectMove(takeTxns, MoveWaiting, "")
	p := s.sendToBroker(txn.ActCommit, brokersProducer)
	s.expectOwner(ownership.Kcoord)
	return p
}

func TestCommitsMoveAnIDWithoutAnError(t *testing.T) {
	inTxnSite(t, func(s *txnSite) {
		p := s.take()
		again := s.end(brokersProducer)
		if again != p || p.ID == brokersProducer.ID || s.broker.inits != 0 {
			s.t.Errorf("the commit has issued %v, and its retry %v, after %d InitProducerIds", p, again, s.broker.inits)
		}
		status, _ := s.Inspect(s.t.Context(), entity.Name{Kind: entity.Txn, ID: "x"})
		if h := string(status.Records[ownership.ProducerChange]); !strings.Contains(h, `"isTold":true`) {
			s.t.Errorf("after a restore, a give-back would look like the fence of this take: %s", h)
		}
		p = s.commit(p)

		s.expectMove(giveBackTxns, MoveWaiting, "")
		s.restart()
		time.Sleep(10 * time.Minute)
		s.expectOwner(ownership.Kcoord)
		next := s.commit(p)
		s.expectOwner(ownership.Broker)
		retry, _ := txnAsk[txn.Passage](s.Node, txn.Pass{TransactionalID: "x", Producer: p, Action: txn.ActCommit, Version: 2})
		if n := s.notes(); next != s.broker.producer || retry.Next != next || n.NeedsKcoord || n.WaitsFor != ownership.Nobody {
			s.t.Errorf("the commit has issued %v, and its retry %v; the broker has %v; %+v", next, retry.Next, s.broker.producer, n)
		}
	})
}

func TestAStartMovesAnID(t *testing.T) {
	inTxnSite(t, func(s *txnSite) {
		s.expectMove(takeTxns, MoveWaiting, "")
		s.restart()
		time.Sleep(2 * time.Hour) // the broker's id lasts longer than kcoord's would
		s.expectOwner(ownership.Broker)
		passage, _ := txnAsk[txn.Passage](s.Node, txn.Pass{TransactionalID: "x", Producer: brokersProducer, Action: txn.ActCommit, Version: 1})
		if passage.AwaitsMove {
			s.t.Error("an EndTxn of version 1 cannot carry a producer id")
		}
		s.commit(s.sendToBroker(txn.ActInit, txnstate.NoProducer))

		s.expectMove(giveBackTxns, MoveWaiting, "")
		refused := initOf("x")
		refused.TransactionTimeoutMillis = -1
		txnAsk[*kmsg.InitProducerIDResponse](s.Node, refused)
		s.expectOwner(ownership.Kcoord)
		resp, failed := txnAsk[*kmsg.InitProducerIDResponse](s.Node, initOf("x"))
		if failed || resp.ErrorCode != 0 || resp.ProducerID != int64(s.broker.producer.ID) || resp.ProducerEpoch != int16(s.broker.producer.Epoch) {
			s.t.Errorf("the broker has %v, and the response is %+v", s.broker.producer, resp)
		}
		s.expectOwner(ownership.Broker)
	})
}

// start returns the producer in the response to an InitProducerId of kcoord's id.
func (s *txnSite) start(as txn.Producer) txn.Producer {
	s.t.Helper()
	req := initOf("x")
	req.ProducerID, req.ProducerEpoch = int64(as.ID), int16(as.Epoch)
	resp, failed := txnAsk[*kmsg.InitProducerIDResponse](s.Node, req)
	if failed || resp.ErrorCode != 0 {
		s.t.Fatalf("the InitProducerId of %v: %+v", as, resp)
	}
	return txn.Producer{ID: txn.ProducerID(resp.ProducerID), Epoch: txn.Epoch(resp.ProducerEpoch)}
}

// Flink takes epoch 0 for an unused id, and ends its search for open transactions there.
func TestAMoveNeverIssuesEpoch0(t *testing.T) {
	startAtBroker := func(s *txnSite, _ txn.Producer) txn.Producer { return s.sendToBroker(txn.ActInit, txnstate.NoProducer) }
	startAtKcoord := func(s *txnSite, _ txn.Producer) txn.Producer { return s.start(txnstate.NoProducer) }
	commitAtBroker := func(s *txnSite, p txn.Producer) txn.Producer { return s.sendToBroker(txn.ActCommit, p) }
	abort := func(s *txnSite, p txn.Producer) txn.Producer { p, _ = s.goOn(p); return p }
	for name, c := range map[string]struct {
		move MoveOptions
		to   ownership.Owner
		next func(*txnSite, txn.Producer) txn.Producer
	}{
		"a start takes":                {takeTxns, ownership.Kcoord, startAtBroker},
		"a commit takes":               {takeTxns, ownership.Kcoord, commitAtBroker},
		"a start follows a take":       {takeTxnsNow, ownership.Kcoord, startAtKcoord},
		"an abort follows a take":      {takeTxnsNow, ownership.Kcoord, abort},
		"a new epoch follows a take":   {takeTxnsNow, ownership.Kcoord, (*txnSite).start},
		"a start gives back":           {giveBackTxns, ownership.Broker, startAtKcoord},
		"a commit gives back":          {giveBackTxns, ownership.Broker, (*txnSite).commit},
		"a start follows a give-back":  {giveBackTxnsNow, ownership.Broker, startAtBroker},
		"an abort follows a give-back": {giveBackTxnsNow, ownership.Broker, abort},
	} {
		t.Run(name, func(t *testing.T) {
			inTxnSite(t, func(s *txnSite) {
				p := brokersProducer
				if c.to == ownership.Broker {
					s.broker.producer.Epoch = txnstate.NoEpoch
					if p = s.start(txnstate.NoProducer); p.Epoch != 0 {
						s.t.Errorf("an unused id has got %v", p)
					}
				}
				s.move(c.move)
				next := c.next(s, p)
				s.expectOwner(c.to)
				if next.ID == p.ID || next.Epoch < 1 || c.to == ownership.Broker && next != s.broker.producer {
					s.t.Errorf("%v has become %v, and the broker has %v", p, next, s.broker.producer)
				}
			})
		})
	}
}

func TestThePlanOfAGiveBackNamesUnwrittenMarkers(t *testing.T) {
	inTxnSite(t, func(s *txnSite) {
		s.take()
		s.txnOwners.mover.UnwrittenMarkers = func(string) []string { return []string{"paid-0", "paid-1"} }
		s.expectMove(planOf(giveBackTxns), MovePlanned, "must still write markers to paid-0, paid-1")
	})
}

// A savepoint names a producer id of kcoord, and the broker refuses its repeated commit.
func TestThePlanOfAGiveBackAsksForANewSavepoint(t *testing.T) {
	inTxnSite(t, func(s *txnSite) {
		s.take()
		for _, move := range []MoveOptions{giveBackTxns, giveBackTxnsNow} {
			s.expectMove(planOf(move), MovePlanned, "A Flink job needs a new savepoint")
		}
	})
}

func planOf(move MoveOptions) MoveOptions {
	move.DryRun = true
	return move
}

func TestTheOppositeCommandCancelsAWaitingMove(t *testing.T) {
	inTxnSite(t, func(s *txnSite) {
		s.expectMove(takeTxns, MoveWaiting, "")
		s.expectMove(giveBackTxns, MoveUnchanged, "cancelled")
		s.sendToBroker(txn.ActCommit, brokersProducer)
		s.expectOwner(ownership.Broker)
	})
}

// The reason may arise long after the command.
func TestAnUnsafeMoveKeepsWaiting(t *testing.T) {
	inTxnSite(t, func(s *txnSite) {
		s.expectMove(takeTxns, MoveWaiting, "")
		time.Sleep(time.Minute)
		s.broker.set(func() { s.broker.verifies = "true" })
		p := s.sendToBroker(txn.ActCommit, brokersProducer)
		if p != s.broker.producer {
			s.t.Errorf("the producer has got %v", p)
		}
		time.Sleep(time.Hour)
		s.expectProblem("set transaction.partition.verification.enable=false")
		s.broker.set(func() { s.broker.verifies = "false" })
		s.sendToBroker(txn.ActCommit, p)
		s.expectOwner(ownership.Kcoord)
		s.expectMove(giveBackTxns, MoveWaiting, "")
		s.expectProblem("")
	})
}

// downgradeToLevel0 lowers the transaction.version of kcoord and the broker.
func (s *txnSite) downgradeToLevel0() {
	s.t.Helper()
	to := metadataversion.TargetOf(s.Versions.Finalized().Version)
	to.Levels[metadataversion.TransactionVersion] = 0
	if _, err := s.Versions.Change(s.t.Context(), upgrade.Change{To: to, Force: true}); err != nil {
		s.t.Fatal(err)
	}
	s.broker.set(func() { s.broker.isAtLevel0 = true })
}

const version2Refusal = "its producer uses transaction version 2"

func TestVersion2IsNotGivenToABrokerAtLevel0(t *testing.T) {
	for _, move := range []MoveOptions{giveBackTxns, giveBackTxnsNow} {
		inTxnSite(t, func(s *txnSite) {
			p := s.commit(s.take())
			s.broker.set(func() { s.broker.isAtLevel0 = true })
			s.expectMove(move, MoveRefused, version2Refusal)
			s.downgradeToLevel0()
			s.commit(p)
			s.expectMove(move, MoveRefused, version2Refusal)
		})
	}
}

func TestAGiveBackAtLevel0WaitsForANewProducer(t *testing.T) {
	inTxnSite(t, func(s *txnSite) {
		p := s.take()
		s.downgradeToLevel0()
		p = s.commit(p)
		s.restart() // forgets the producer's version
		s.expectMove(giveBackTxnsNow, MoveRefused, "its producer may use transaction version 2")
		s.expectMove(giveBackTxns, MoveWaiting, "")
		s.commit(p)
		s.expectOwner(ownership.Kcoord)
		s.expectProblem(version2Refusal)
		txnAsk[*kmsg.InitProducerIDResponse](s.Node, initOf("x"))
		s.expectOwner(ownership.Broker)
	})
}

func TestVersion1IsGivenToABrokerAtLevel0(t *testing.T) {
	for _, timesOut := range []bool{true, false} {
		inTxnSite(t, func(s *txnSite) {
			p := s.take()
			txnAsk[txn.Response](s.Node, txn.AddPartitions{AddPartitionsToTxnRequestTransaction: &kmsg.AddPartitionsToTxnRequestTransaction{
				TransactionalID: "x", ProducerID: int64(p.ID), ProducerEpoch: int16(p.Epoch),
				Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "t", Partitions: []int32{0}}},
			}})
			if timesOut {
				time.Sleep(30 * time.Minute) // the abort stores version 2
			} else {
				commit := &kmsg.EndTxnRequest{TransactionalID: "x", ProducerID: int64(p.ID), ProducerEpoch: int16(p.Epoch), Commit: true}
				txnAsk[txn.Response](s.Node, txn.End{EndTxnRequest: commit, TransactionVersion: 1})
				s.restart()
			}
			s.broker.set(func() { s.broker.isAtLevel0 = true })
			s.move(giveBackTxnsNow)
			s.expectOwner(ownership.Broker)
		})
	}
}

// expectProblem checks a part of the reason why the waiting move has failed. If want is empty, there must be none.
func (s *txnSite) expectProblem(want string) {
	s.t.Helper()
	if got := s.notes().Problem; !strings.Contains(got, want) || want == "" && got != "" {
		s.t.Errorf("the problem is %q, want %q", got, want)
	}
}

func (s *txnSite) writeTo(topic txn.HiddenTopic) {
	s.broker.set(func() { s.broker.hidesTopic = true })
	txnAsk[txn.Passage](s.Node, txn.Pass{TransactionalID: "x", Producer: brokersProducer, Action: txn.ActAddImplicit, Hidden: &[]txn.HiddenTopic{topic}})
}

func TestAHiddenTopicBlocksATakeUntilItsRightIsGranted(t *testing.T) {
	for _, topic := range hiddenTopics {
		inTxnSite(t, func(s *txnSite) {
			s.expectMove(takeTxns, MoveWaiting, "")
			s.writeTo(topic)
			s.restart()
			time.Sleep(30 * time.Minute)
			s.sendToBroker(txn.ActInit, txnstate.NoProducer)
			s.expectOwner(ownership.Broker)
			s.expectProblem("grant kcoord's account Describe")
			s.expectMove(takeTxnsNow, MoveRefused, "grant kcoord's account Describe")
			s.broker.set(func() { s.broker.hidesTopic = false })
			s.sendToBroker(txn.ActInit, txnstate.NoProducer)
			s.expectOwner(ownership.Kcoord)
		})
	}
}

func TestAHiddenTopicDoesNotExpireWhileItIsWritten(t *testing.T) {
	inTxnSite(t, func(s *txnSite) {
		for range 2 {
			s.writeTo(hiddenTopics[0])
			time.Sleep(50 * time.Minute) // ids expire after an hour
		}
		s.expectMove(takeTxns, MoveRefused, "grant kcoord's account Describe")
	})
}

func TestADrainedTransactionWritesToAHiddenTopic(t *testing.T) {
	inTxnSite(t, func(s *txnSite) {
		s.broker.state = "Ongoing"
		var writing sync.WaitGroup
		defer writing.Wait()
		writing.Go(func() {
			time.Sleep(5 * time.Second)
			s.writeTo(hiddenTopics[0])
			s.broker.set(func() { s.broker.state = "CompleteCommit" })
		})
		s.expectMove(takeTxnsNow, MoveRefused, `the topic "secret"`)
	})
}

func TestAnIdleProducerNeedsKcoordAfterAGiveBack(t *testing.T) {
	inTxnSite(t, func(s *txnSite) {
		p := s.take()
		s.expectMove(giveBackTxnsNow, MoveDone, "")
		before := s.notes()
		s.goOn(p)
		if !before.NeedsKcoord || s.notes().NeedsKcoord {
			s.t.Errorf("before its abort: %+v; after it: %+v", before, s.notes())
		}
	})
}

func TestAGiveBackWaitsForALateInit(t *testing.T) {
	for name, settle := range map[string]func(*txnSite){
		"it arrives": func(s *txnSite) { s.broker.set(func() { s.broker.producer.Epoch++ }) },
		"it is lost": func(*txnSite) { time.Sleep(2 * time.Minute) },
	} {
		inTxnSite(t, func(s *txnSite) {
			p := s.take()
			s.expectMove(giveBackTxns, MoveWaiting, "")
			s.broker.losesInit = true
			p = s.commit(p)
			s.restart()
			p = s.commit(p)
			s.expectMove(giveBackTxnsNow, MoveRefused, "could still fence")
			time.Sleep(20 * time.Second)
			settle(s)
			p = s.commit(p)
			if p != s.broker.producer {
				s.t.Errorf("%s: the producer is %v, and the broker has %v", name, p, s.broker.producer)
			}
		})
	}
}

func TestAGiveBackWaitsForTheLateInitOfATake(t *testing.T) {
	inTxnSite(t, func(s *txnSite) {
		s.broker.losesInit = true
		s.expectMove(takeTxnsNow, MoveDone, "")
		s.expectMove(giveBackTxnsNow, MoveRefused, "could still fence")
	})
}

// TestALateInitOutlastsAJumpOfTheClock stops the node for a while, which looks like a next leader whose clock is ahead.
func TestALateInitOutlastsAJumpOfTheClock(t *testing.T) {
	inTxnSite(t, func(s *txnSite) {
		time.Sleep(10 * time.Minute)
		s.broker.set(func() { s.broker.losesInit = true })
		s.expectMove(takeTxnsNow, MoveDone, "")
		s.expectMove(giveBackTxnsNow, MoveRefused, "could still fence")
		s.Close()
		time.Sleep(10 * time.Minute)
		s.open()
		s.expectMove(giveBackTxnsNow, MoveRefused, "could still fence")
		time.Sleep(2 * time.Minute)
		s.expectMove(giveBackTxnsNow, MoveDone, "")
	})
}

func TestOnlyTheCurrentProducerDisprovesABypass(t *testing.T) {
	inTxnSite(t, func(s *txnSite) {
		s.broker.state, s.broker.started = "Ongoing", time.Now().UnixMilli()+1
		for _, p := range []txn.Producer{txnstate.NoProducer, {ID: brokersProducer.ID, Epoch: brokersProducer.Epoch - 1}, brokersProducer} {
			s.expectMove(takeTxns, MoveRefused, "bypasses kcoord")
			txnAsk[txn.Passage](s.Node, txn.Pass{TransactionalID: "x", Producer: p, Action: txn.ActInit})
		}
		s.expectMove(takeTxns, MoveWaiting, "")
	})
}

func TestAStartIsNeverSkipped(t *testing.T) {
	inTxnSite(t, func(s *txnSite) {
		s.expectMove(takeTxns, MoveWaiting, "")
		<-time.After(time.Minute)
		s.broker.set(func() { s.broker.verifies = "true" })
		s.sendToBroker(txn.ActInit, txnstate.NoProducer)
		s.expectOwner(ownership.Broker)
		s.broker.set(func() { s.broker.verifies = "false" })
		s.sendToBroker(txn.ActInit, txnstate.NoProducer)
		s.expectOwner(ownership.Kcoord)
	})
}

// The commit comes at each moment between two polls of the command.
func TestAWaitingMoveOvertakesAnImmediateOne(t *testing.T) {
	for delay := time.Second; delay < time.Second+30*time.Millisecond; delay += 3 * time.Millisecond {
		inTxnSite(t, func(s *txnSite) {
			p := s.take()
			txnAsk[txn.Result](s.Node, txn.AddImplicit{TransactionalID: "x", Producer: p, Topics: []txn.Topic{{Name: "t", Partitions: []int32{0}}}})
			s.expectMove(giveBackTxns, MoveWaiting, "")
			var committing sync.WaitGroup
			defer committing.Wait()
			committing.Go(func() {
				<-time.After(delay)
				endOf(s.Node, "x", &kmsg.InitProducerIDResponse{ProducerID: int64(p.ID), ProducerEpoch: int16(p.Epoch)}, true)
			})
			s.expectMove(giveBackTxnsNow, MoveDone, "")
		})
	}
}

// The command's checks end at each moment of the move. They must not take the move's own InitProducerId for a late one.
func TestAWaitingMoveOvertakesARepeatedCommand(t *testing.T) {
	for delay := time.Duration(0); delay < 20*time.Millisecond; delay += time.Millisecond / 2 {
		inTxnSite(t, func(s *txnSite) {
			p := s.take()
			txnAsk[txn.Result](s.Node, txn.AddImplicit{TransactionalID: "x", Producer: p, Topics: []txn.Topic{{Name: "t", Partitions: []int32{0}}}})
			s.expectMove(giveBackTxns, MoveWaiting, "")
			var committing sync.WaitGroup
			defer committing.Wait()
			committing.Go(func() {
				time.Sleep(time.Second - delay)
				endOf(s.Node, "x", &kmsg.InitProducerIDResponse{ProducerID: int64(p.ID), ProducerEpoch: int16(p.Epoch)}, true)
			})
			s.broker.nextDelay.Store(int64(time.Second))
			r := s.move(giveBackTxns)
			if r.Status != MoveDone && r.Status != MoveUnchanged {
				s.t.Errorf("after %v: %+v", delay, r)
			}
		})
	}
}

func TestAHiddenIDGetsItsGroupBack(t *testing.T) {
	inTxnSite(t, func(s *txnSite) {
		s.expectOwner(ownership.Broker)
		s.broker.set(func() { s.broker.isHidden = true })
		r := TxnCommit{}
		r.TxnOffsetCommitRequest = &kmsg.TxnOffsetCommitRequest{TransactionalID: "x"}
		code := s.checkBrokersProducer(r, txn.Pass{TransactionalID: "x", Producer: brokersProducer, Action: txn.ActAddImplicit})
		if code != 0 {
			t.Errorf("the producer gets the code %d, so the group stays", code)
		}
	})
}

func TestAFailureOfAllShardsIsOneLine(t *testing.T) {
	inTxnSite(t, func(s *txnSite) {
		s.Close()
		defer s.open() // the site closes its node at the end
		if _, err := s.TxnMoveNotes(); err == nil || strings.Contains(err.Error(), "\n") {
			s.t.Errorf("got %v", err)
		}
	})
}
