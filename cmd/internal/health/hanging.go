package health

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/panics"
)

// A search for hanging transactions queries all partitions. So the pause before the next search is searchFactor times the
// duration of the last one, within these limits.
const (
	searchFactor                   = 100
	minSearchPause, maxSearchPause = 5 * time.Second, 5 * time.Minute
	searchTimeout                  = time.Minute
)

// HangingSearch shares one search for hanging transactions between several calls of Reader.Read. The search skips the partitions
// that kcoord's account may not query, because kcoord's set-up does not require that right.
type HangingSearch struct {
	mu     sync.Mutex
	done   chan struct{} // closed when the running search ends; nil if none runs
	next   time.Time
	latest hanging
	at     time.Time // when the latest successful search ended
}

// hanging is the result of a search.
type hanging struct {
	found   []*adminpb.HangingTransaction
	failure string // why found may be incomplete
}

// get returns the result of the latest search. It starts a new search if one is due, and waits briefly for a running search if
// mayWait is set. It checks again whether the transactions in the result still hang, because the operator may have ended them.
func (h *HangingSearch) get(ctx context.Context, api cli.API, mayWait bool) hanging {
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
	h.mu.Lock()
	result := h.latest
	if mayWait && h.done != nil && time.Since(h.at) > maxSearchPause+searchTimeout {
		result.failure = "the search still runs"
	}
	h.mu.Unlock()
	result.found = stillHanging(ctx, api, result.found)
	return result
}

// stillHanging checks the transactions of an earlier search again, and returns those that still hang. If the query for a topic
// fails, that topic's transactions stay in the result.
func stillHanging(ctx context.Context, api cli.API, found []*adminpb.HangingTransaction) (still []*adminpb.HangingTransaction) {
	byTopic := map[string][]*adminpb.HangingTransaction{}
	for _, t := range found {
		byTopic[t.GetTopic()] = append(byTopic[t.GetTopic()], t)
	}
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		asked := &adminpb.TopicPartitions{Topic: topic}
		for _, t := range byTopic[topic] {
			asked.Partitions = append(asked.Partitions, t.GetPartition())
		}
		switch resp, err := api.FindHanging(ctx, &adminpb.FindHangingRequest{Partitions: []*adminpb.TopicPartitions{asked}}); {
		case grpcstatus.Code(err) == codes.NotFound: // the topic was deleted
		case err != nil, len(resp.GetNotAsked()) > 0:
			still = append(still, byTopic[topic]...)
		default:
			still = append(still, resp.GetHanging()...)
		}
	}
	return still
}

func (h *HangingSearch) search(api cli.API) {
	ctx, cancel := context.WithTimeout(context.Background(), searchTimeout)
	defer cancel()
	began := time.Now()
	var a answer[adminpb.FindHangingResponse]
	a.err = panics.Try(func() (err error) {
		a.resp, err = api.FindHanging(ctx, &adminpb.FindHangingRequest{})
		return err
	})
	pause := min(max(searchFactor*time.Since(began), minSearchPause), maxSearchPause)
	if a.err != nil { // retry soon: a failed search has probably spent its time waiting for a broker or a leader, so its duration says nothing about its cost
		pause = minSearchPause
	} else if len(a.resp.GetNotAsked()) > 0 { // kcoord may not query some partitions; search rarely, because the brokers log each denied query
		pause = maxSearchPause
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	close(h.done)
	h.done, h.next, h.latest.failure = nil, time.Now().Add(pause), a.failure()
	if a.err == nil {
		h.latest.found, h.at = a.resp.GetHanging(), time.Now()
	}
}

// hangingProblems reports hanging transactions, unless there may be transactions in doubt: open transactions whose decision a
// restore may have lost. Transactions in doubt hang too, but the operator must decide their outcome instead of simply aborting
// them.
func hangingProblems(a *answers) []*adminpb.Problem {
	doubts := a.inDoubt.resp
	if len(a.hanging.found) == 0 || a.inDoubt.err != nil || len(doubts.GetTransactions()) > 0 || doubts.GetIncomplete() != "" {
		return nil
	}
	first := a.hanging.found[0]
	return []*adminpb.Problem{severe(newProblem("hanging-transaction", "kcoord txns find-hanging",
		"No coordinator will end %s, such as that of producer %d in partition %d of %s. Consumers with read_committed cannot read past it",
		count(len(a.hanging.found), "hanging transaction"), first.GetProducerId(), first.GetPartition(), ShortName(first.GetTopic())))}
}
