package health

import (
	"context"
	"sync"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/panics"
)

// A search asks all partitions. So the next one waits for searchFactor times as long as it took, within these limits.
const (
	searchFactor                   = 100
	minSearchPause, maxSearchPause = 5 * time.Second, 5 * time.Minute
	searchTimeout                  = time.Minute
)

// HangingSearch shares the search for hanging transactions between readings. It covers only the partitions that kcoord's
// account may ask, because the set-up does not require that right.
type HangingSearch struct {
	mu    sync.Mutex
	done  chan struct{} // of the running search; nil: none runs
	next  time.Time
	found []*adminpb.HangingTransaction
}

// get starts a search if one is due, and may wait briefly for it. It asks again about earlier finds, which the operator may have ended.
func (h *HangingSearch) get(ctx context.Context, api cli.API, mayWait bool) []*adminpb.HangingTransaction {
	h.mu.Lock()
	if h.done == nil && !time.Now().Before(h.next) {
		h.done = make(chan struct{})
		go h.search(api)
	}
	done := h.done
	h.mu.Unlock()
	if done != nil && mayWait {
		select {
		case <-done:
		case <-time.After(freshPatience):
		}
	}
	req := &adminpb.FindHangingRequest{}
	h.mu.Lock()
	for _, t := range h.found {
		req.Partitions = append(req.Partitions, &adminpb.TopicPartitions{Topic: t.GetTopic(), Partitions: []int32{t.GetPartition()}})
	}
	found := h.found
	h.mu.Unlock()
	if len(found) == 0 {
		return nil
	}
	resp, err := api.FindHanging(ctx, req)
	if err != nil {
		return found
	}
	return resp.GetHanging()
}

func (h *HangingSearch) search(api cli.API) {
	ctx, cancel := context.WithTimeout(context.Background(), searchTimeout)
	defer cancel()
	began := time.Now()
	var resp *adminpb.FindHangingResponse
	err := panics.Try(func() (err error) { // other parts of the status report a broker that does not answer
		resp, err = api.FindHanging(ctx, &adminpb.FindHangingRequest{})
		return err
	})
	pause := min(max(searchFactor*time.Since(began), minSearchPause), maxSearchPause)
	if len(resp.GetNotAsked()) > 0 { // the brokers log each denial
		pause = maxSearchPause
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	close(h.done)
	h.done, h.next = nil, time.Now().Add(pause)
	if err == nil {
		h.found = resp.GetHanging()
	}
}

// hangingProblems is silent after a restore, because transactions in doubt hang too, and need a decision instead of an abort.
func hangingProblems(a *answers) []*adminpb.Problem {
	doubts := a.inDoubt.resp
	if len(a.hanging) == 0 || a.inDoubt.err != nil || len(doubts.GetTransactions()) > 0 || doubts.GetIncomplete() != "" {
		return nil
	}
	first := a.hanging[0]
	return []*adminpb.Problem{severe(newProblem("hanging-transaction", "kcoord txns find-hanging",
		"No coordinator will end %s, such as that of producer %d in partition %d of %s. Consumers with read_committed cannot read past it",
		count(len(a.hanging), "hanging transaction"), first.GetProducerId(), first.GetPartition(), ShortName(first.GetTopic())))}
}
