package scenario

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

func init() {
	add("crash/commits-in-flight", func(r *Run) {
		const clients = 12
		t := r.newTopic("t", 2)
		var groups []string
		for i := range clients {
			groups = append(groups, r.ID(fmt.Sprintf("g%d", i)))
			r.Quiet(func() { r.awaitGroupCoordinator(groups[i]) })
		}
		var sent, acked [clients]int64
		var errorCodes [clients]int16
		var wg sync.WaitGroup
		started := make(chan struct{}, clients)
		r.Note("%d clients commit higher and higher offsets until the server dies", clients)
		for i := range clients {
			conn := r.dial(r.target.Address)
			defer conn.Close()
			wg.Go(func() {
				for errorCodes[i] == 0 {
					sent[i]++
					req := commitRequest(8, nonMember(groups[i]), t.offsets(at(0, sent[i]), at(1, sent[i])))
					req.Version = 8
					resp, err := rawclient.Do(conn, req, new(kmsg.OffsetCommitResponse))
					if err != nil {
						return
					}
					for _, p := range resp.Topics[0].Partitions {
						errorCodes[i] = max(errorCodes[i], p.ErrorCode)
					}
					acked[i] = sent[i]
					if sent[i] == 100 {
						started <- struct{}{}
					}
				}
			})
		}
		for range clients {
			select {
			case <-started:
			case <-time.After(startPatience):
				r.Fail("the clients make no progress")
			}
		}
		r.Restart()
		wg.Wait()
		check := func() {
			fetched := r.fetchManyGroups(false, groups...)
			correct := 0
			for i, g := range groups {
				for part := range int32(2) {
					n := fetchedOffset(fetched[g], t.name, part) - baseOffset
					if errorCodes[i] == 0 && acked[i] >= 100 && acked[i] <= n && n <= sent[i] {
						correct++
					}
				}
			}
			r.Note("%d of %d offsets are the last acknowledged one or the one sent after it", correct, 2*clients)
		}
		check()
		r.Restart()
		check()
	})

	add("crash/many-groups", func(r *Run) {
		const n = 500
		x := r.ID("x")
		t := r.newTopic("t", 3)
		r.awaitProducerIDs(x)
		c := r.Conn("a")
		var groups []string
		want := make([][3]int64, n)
		send := func(pick func(i int) bool, req func(i int) *Future, ok func(kmsg.Response) bool) {
			r.Quiet(func() {
				var futures []*Future
				for i := range n {
					if pick(i) {
						futures = append(futures, req(i))
					}
				}
				for _, f := range futures {
					if resp := f.response(); resp == nil || !ok(resp) {
						r.Fail("%s: %s", f.title, r.show(resp))
					}
				}
			})
		}
		committed := func(resp kmsg.Response) bool {
			for _, p := range resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions {
				if p.ErrorCode != 0 {
					return false
				}
			}
			return true
		}
		all := func(int) bool { return true }
		every := func(k int) func(int) bool { return func(i int) bool { return i%k == 0 } }
		for i := range n {
			groups = append(groups, r.ID(fmt.Sprintf("g%d", i)))
		}
		r.fetchManyGroups(false, groups...) // waits until all are loaded
		r.Note("%d groups with two offsets each; some are committed again, some deleted, some committed in a transaction", n)
		send(all, func(i int) *Future {
			want[i] = [3]int64{baseOffset + int64(i), baseOffset + int64(2*i), -1}
			return c.Send(8, commitRequest(8, nonMember(groups[i]), t.offsets(at(0, int64(i)), at(1, int64(2*i)))))
		}, committed)
		send(every(3), func(i int) *Future {
			want[i][0] = baseOffset + int64(7*i)
			return c.Send(8, commitRequest(8, nonMember(groups[i]), t.offsets(at(0, int64(7*i)))))
		}, committed)
		send(every(5), func(i int) *Future {
			want[i] = [3]int64{-1, -1, -1}
			req := kmsg.NewPtrDeleteGroupsRequest()
			req.Groups = []string{groups[i]}
			return c.Send(2, req)
		}, func(resp kmsg.Response) bool { return resp.(*kmsg.DeleteGroupsResponse).Groups[0].ErrorCode == 0 })
		p := c.newProducer(4, x, time.Minute, "pid")
		send(every(11), func(i int) *Future {
			want[i][2] = baseOffset + int64(3*i)
			req := kmsg.NewPtrAddOffsetsToTxnRequest()
			req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = x, p.pid, p.epoch, groups[i]
			return c.Send(3, req)
		}, func(resp kmsg.Response) bool { return resp.(*kmsg.AddOffsetsToTxnResponse).ErrorCode == 0 })
		r.Quiet(func() {
			for i := 0; i < n; i += 11 {
				if e := p.commit(3, nonMember(groups[i]), t.offsets(at(2, int64(3*i)))).Topics[0].Partitions[0].ErrorCode; e != 0 {
					r.Fail("TxnOffsetCommit: %s", showCode(e))
				}
			}
		})
		p.end(3, true)
		check := func() {
			correct := 0
			for i, g := range r.fetchManyGroups(true, groups...) {
				k := slices.Index(groups, i)
				if [3]int64{fetchedOffset(g, t.name, 0), fetchedOffset(g, t.name, 1), fetchedOffset(g, t.name, 2)} == want[k] {
					correct++
				}
			}
			r.Note("%d of %d groups have the right offsets", correct, n)
			r.awaitLists()
			listed := 0
			r.Quiet(func() {
				for _, g := range Do[*kmsg.ListGroupsResponse](r.Conn("a"), 4, kmsg.NewPtrListGroupsRequest()).Groups {
					if slices.Contains(groups, g.Group) {
						listed++
					}
				}
			})
			r.Note("%d are listed", listed)
		}
		r.Restart()
		reconnectProducers(p)
		p.awaitCompletion()
		check()
		c = r.Conn("a")
		send(every(2), func(i int) *Future {
			want[i][1] = baseOffset + int64(9*i)
			return c.Send(8, commitRequest(8, nonMember(groups[i]), t.offsets(at(1, int64(9*i)))))
		}, committed)
		r.Restart()
		check()
	})
}

// awaitLists waits until the server has loaded all groups and transactions.
func (r *Run) awaitLists() {
	c := r.Conn("admin")
	r.UntilStarted("groups and transactions can be listed", func() bool {
		return Do[*kmsg.ListGroupsResponse](c, 4, kmsg.NewPtrListGroupsRequest()).ErrorCode == 0 &&
			Do[*kmsg.ListTransactionsResponse](c, 0, kmsg.NewPtrListTransactionsRequest()).ErrorCode == 0
	})
}

// fetchedOffset returns the offset of a partition in an OffsetFetch response, or -1.
func fetchedOffset(g kmsg.OffsetFetchResponseGroup, topic string, partition int32) int64 {
	for _, t := range g.Topics {
		for _, p := range t.Partitions {
			if t.Topic == topic && p.Partition == partition && p.ErrorCode == 0 {
				return p.Offset
			}
		}
	}
	return -1
}

// fetchManyGroups waits until it can fetch all offsets of the groups without errors, and returns them by group.
func (r *Run) fetchManyGroups(stable bool, groups ...string) map[string]kmsg.OffsetFetchResponseGroup {
	got := map[string]kmsg.OffsetFetchResponseGroup{}
	r.UntilStarted(fmt.Sprintf("%d groups can be fetched", len(groups)), func() bool {
		clear(got)
		for chunk := range slices.Chunk(groups, 100) {
			var queries []offsetQuery
			for _, g := range chunk {
				queries = append(queries, query(g))
			}
			for _, g := range r.Conn("admin").fetchOffsets(8, stable, queries...).Groups {
				for _, t := range g.Topics {
					for _, p := range t.Partitions {
						if p.ErrorCode != 0 {
							return false
						}
					}
				}
				if g.ErrorCode != 0 {
					return false
				}
				got[g.Group] = g
			}
		}
		return len(got) == len(groups)
	})
	return got
}
