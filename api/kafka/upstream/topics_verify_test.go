package upstream

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage/memlog"
)

// offsetsWorld is a coordinator in front of fake brokers, in fake time. Its view is never refreshed by the clock. The
// group "g" begins with offset 10 and leader epoch 3 in partition 0 of the topic "a".
type offsetsWorld struct {
	*testing.T
	fleet  fleet
	topics *Topics
	store  *memlog.Backend
	node   *coordinator.Node

	connection   uint64      // of the commits
	isLeaderless atomic.Bool // no coordinator learns of deletions
}

func runWithOffsets(t *testing.T, name string, brokers int32, test func(*offsetsWorld)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := &offsetsWorld{T: t, connection: 1, fleet: newFleet(brokers, Topic{"a", id(1), 3})}
			up := Open(Options{Seeds: []string{"node:1"}, DialTo: w.fleet.dial, Refresh: time.Hour, OnDeleted: func(topics map[string][16]byte) error {
				if w.isLeaderless.Load() {
					return nil
				}
				_, err := w.node.DeleteTopicOffsets(topics)
				return err
			}})
			defer up.Close()
			<-up.Ready()
			w.topics, w.store = up.Topics(), memlog.New(coordinator.Index)
			w.open()
			defer func() { w.node.Close(); w.store.Close() }()
			w.must(w.commit(0, 10, 3))
			time.Sleep(time.Second)
			test(w)
		})
	})
}

func (w *offsetsWorld) open() {
	var err error
	w.node, err = coordinator.Open(coordinator.Options{
		Backend: w.store, Shards: 1, TxnShards: 1, Topics: w.topics, Catalog: w.topics.Catalog,
		Group: group.Config{Retention: time.Hour, RetentionCheckInterval: time.Hour, LegacyTxnCommit: group.AllowLegacy},
	})
	if err != nil {
		w.Fatal(err)
	}
}

func (w *offsetsWorld) restart() {
	crashed := w.store
	w.store = crashed.Crash()
	w.node.Close()
	crashed.Close()
	w.open()
}

func recreate(b *broker) { b.topics["a"] = Topic{"a", id(2), 2} }

func (w *offsetsWorld) ask(req group.Request) (group.Response, error) {
	return wait.Reply(context.Background(), func(reply func(group.Response, error)) { w.node.Group(req, reply) })
}

func (w *offsetsWorld) must(req group.Request) group.Response {
	w.Helper()
	resp, err := w.ask(req)
	if err != nil {
		w.Fatal(err)
	}
	return resp
}

func (w *offsetsWorld) expectRetry(req group.Request) {
	w.Helper()
	if resp, err := w.ask(req); !errors.Is(err, coordinator.ErrLoading) {
		w.Fatalf("got %+v and %v, want a retriable error", resp, err)
	}
}

func (w *offsetsWorld) commit(partition int32, offset int64, epoch int32) *group.CommitBy {
	return &group.CommitBy{Sender: group.NewSender(history.Actor{}, w.connection), Commit: group.Commit{OffsetCommitRequest: &kmsg.OffsetCommitRequest{
		Version: 9, Group: "g", Generation: -1, RetentionTimeMillis: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic: "a", TopicID: w.topics.ID("a"), Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: partition, Offset: offset, LeaderEpoch: epoch}},
		}},
	}}}
}

func (w *offsetsWorld) commitInTxn(offset int64) {
	w.must(group.TxnCommit{Connection: w.connection, TxnOffsetCommitRequest: &kmsg.TxnOffsetCommitRequest{
		Version: 5, Group: "g", Generation: -1, ProducerID: 7, Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: "a", TopicID: w.topics.ID("a"), Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}},
		}},
	}})
	w.node.Marker(0, group.Marker{Producer: 7, Commit: true}, func(group.Response, error) {})
	synctest.Wait()
}

func (w *offsetsWorld) fetch(partition int32) group.Fetch {
	return group.Fetch{OffsetFetchRequestGroup: &kmsg.OffsetFetchRequestGroup{
		Group: "g", MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "a", TopicID: w.topics.ID("a"), Partitions: []int32{partition}}},
	}}
}

func (w *offsetsWorld) expect(partition int32, want int64) {
	w.Helper()
	if got := w.must(w.fetch(partition)).(*kmsg.OffsetFetchResponseGroup).Topics[0].Partitions[0].Offset; got != want {
		w.Errorf("partition %d has offset %d, want %d", partition, got, want)
	}
}

func (w *offsetsWorld) expectAfterRefresh(partition int32, want int64) {
	w.Helper()
	w.topics.Changed(false)
	time.Sleep(time.Minute)
	w.expect(partition, want)
}

func TestTopicIsRecreatedBetweenRefreshes(t *testing.T) {
	for name, test := range map[string]func(*offsetsWorld){
		"a fetch": func(w *offsetsWorld) { w.expect(0, -1) },
		"a fetch of all topics": func(w *offsetsWorld) {
			all := w.fetch(0)
			all.Topics = nil
			if got := w.must(all).(*kmsg.OffsetFetchResponseGroup).Topics; len(got) > 0 {
				w.Errorf("got %+v", got)
			}
		},
		"a lower offset": func(w *offsetsWorld) {
			w.must(w.commit(0, 5, -1))
			w.expectAfterRefresh(0, 5)
		},
		"a lower leader epoch": func(w *offsetsWorld) {
			w.must(w.commit(0, 15, 0))
			w.expectAfterRefresh(0, 15)
		},
		"a first commit": func(w *offsetsWorld) {
			w.must(w.commit(1, 15, -1))
			w.expectAfterRefresh(1, 15)
			w.expect(0, -1)
		},
		"a higher offset on another connection": func(w *offsetsWorld) {
			w.connection++
			w.must(w.commit(0, 15, -1))
			w.expectAfterRefresh(0, 15)
		},
		"a higher offset in a transaction on another connection": func(w *offsetsWorld) {
			w.connection++
			w.commitInTxn(15)
			w.expectAfterRefresh(0, 15)
		},
		"a higher offset on a connection that has committed for another group": func(w *offsetsWorld) {
			w.fleet.each(func(b *broker) { b.topics["a"] = Topic{"a", id(1), 3} })
			w.connection++
			other := w.commit(0, 1, -1)
			other.Group = "other"
			w.must(other)
			time.Sleep(time.Second)
			w.fleet.each(recreate)
			w.must(w.commit(0, 15, -1))
			w.expectAfterRefresh(0, 15)
		},
		"a transaction": func(w *offsetsWorld) {
			w.commitInTxn(5)
			w.expectAfterRefresh(0, 5)
		},
		"an operator's change": func(w *offsetsWorld) {
			w.must(group.SetOffsets{Group: "g", Changes: []group.OffsetChange{{Topic: "a", Partition: 1, Expected: -1, New: 15}}})
			w.expectAfterRefresh(1, 15)
		},
		"a commit with the old id": func(w *offsetsWorld) {
			byID := w.commit(0, 5, -1)
			byID.Version = 10
			w.must(byID)
			w.expect(0, -1)
		},
		"a partition that the new topic lacks": func(w *offsetsWorld) { w.expectRetry(w.commit(2, 5, -1)) },
		"the brokers show only the deletion yet": func(w *offsetsWorld) {
			w.fleet.each(func(b *broker) { clear(b.topics) })
			w.expectRetry(w.commit(0, 5, -1))
			w.expectRetry(w.fetch(0))
			w.fleet.each(recreate)
			w.expect(0, -1)
		},
		"one broker is down": func(w *offsetsWorld) {
			w.fleet.each(func(b *broker) { b.nodes = []int32{2, 3} })
			w.fleet.down(1, true)
			w.expect(0, -1)
		},
		"one broker is down, but still listed": func(w *offsetsWorld) {
			w.fleet.down(1, true)
			w.expect(0, -1)
		},
		"one broker hangs, but is still listed": func(w *offsetsWorld) {
			w.fleet[2].with(func() { w.fleet[2].hangs = true })
			w.expect(0, -1)
		},
		"two brokers are down, but still listed": func(w *offsetsWorld) {
			w.fleet.down(1, true)
			w.fleet.down(2, true)
			w.expectRetry(w.fetch(0))
			w.expectRetry(w.fetch(0))
			if err := w.topics.Verify(w.Context(), []string{"other"}); err != nil {
				w.Errorf("another topic is blocked too: %v", err)
			}
			w.fleet.each(func(b *broker) { b.nodes = []int32{3} })
			w.expect(0, -1)
		},
		"one broker hangs": func(w *offsetsWorld) {
			w.fleet.each(func(b *broker) { b.nodes = []int32{2, 3} })
			w.fleet[1].with(func() { w.fleet[1].hangs = true })
			w.expectRetry(w.fetch(0))
			time.Sleep(defaultTimeout)
			w.expect(0, -1)
		},
		"one broker has lost the cluster": func(w *offsetsWorld) {
			w.fleet[1].with(func() { w.fleet[1].topics["a"] = Topic{"a", id(1), 3} })
			w.expectRetry(w.fetch(0))
			for _, b := range []*broker{w.fleet[2], w.fleet[3]} {
				b.with(func() { b.nodes = []int32{2, 3} })
			}
			w.expect(0, -1)
		},
	} {
		runWithOffsets(t, name, 3, func(w *offsetsWorld) {
			w.fleet.each(recreate)
			test(w)
		})
	}
}

// maxAbsence is the time for which the coordinator lets a consumer of a deleted topic retry.
const maxAbsence = 30 * time.Second

func TestOffsetsWithoutBrokers(t *testing.T) {
	for name, fail := range map[string]func(*broker){"down": func(b *broker) { b.down = true }, "hangs": func(b *broker) { b.hangs = true }} {
		runWithOffsets(t, name, 1, func(w *offsetsWorld) {
			w.fleet.each(fail)
			w.expectRetry(w.fetch(0))
			ctx, cancel := context.WithTimeout(w.Context(), time.Millisecond)
			defer cancel()
			w.must(w.commit(0, 11, -1))
			w.expectRetry(w.commit(0, 5, -1))
			w.connection++
			w.expectRetry(w.commit(0, 12, -1))
			w.expect(1, -1)
			ofTool := w.fetch(0)
			ofTool.Topics, ofTool.Memory = nil, new(group.FetchMemory)
			w.expectRetry(ofTool)
			if got := w.list(); len(got) != 1 {
				w.Errorf("the list has %+v", got)
			}
			if ctx.Err() != nil {
				w.Error("later requests have waited for the broker, too")
			}
			time.Sleep(30 * time.Minute)
			w.expectRetry(w.fetch(0))
			w.fleet.each(func(b *broker) { b.down, b.hangs = false, false })
			w.expectAfterRefresh(0, 11)
		})
		runWithOffsets(t, name+", and the topic is created again", 1, func(w *offsetsWorld) {
			w.fleet.each(fail)
			w.fleet.each(recreate)
			w.expectRetry(w.fetch(0))
			w.fleet.each(func(b *broker) { b.down, b.hangs = false, false })
			w.topics.Changed(false)
			time.Sleep(15 * time.Second)
			w.expect(0, -1)
		})
	}
}

func TestOffsetsWithSlowBroker(t *testing.T) {
	answerAfter := func(w *offsetsWorld, delay time.Duration) {
		w.fleet.each(func(b *broker) { b.delay = delay })
	}
	runWithOffsets(t, "a fetch waits", 1, func(w *offsetsWorld) {
		answerAfter(w, 2*time.Second)
		w.expect(0, 10)
		answerAfter(w, 0)
		time.Sleep(2 * time.Second) // until the broker has sent all answers
	})
	runWithOffsets(t, "a fetch waits behind another question", 1, func(w *offsetsWorld) {
		answerAfter(w, 2*time.Second)
		go w.topics.Ask(w.Context(), []string{"other"}, nil)
		synctest.Wait()
		w.expect(0, 10)
		answerAfter(w, 0)
		time.Sleep(2 * time.Second)
	})
	runWithOffsets(t, "a late answer ends the doubt", 1, func(w *offsetsWorld) {
		answerAfter(w, verifyWait+200*time.Millisecond)
		w.expectRetry(w.fetch(0))
		answerAfter(w, 0)
		time.Sleep(2 * time.Second)
		w.expect(0, 10)
	})
}

func (w *offsetsWorld) list() []kmsg.OffsetFetchResponseGroupTopic {
	all := w.fetch(0)
	all.Topics = nil
	return w.must(all).(*kmsg.OffsetFetchResponseGroup).Topics
}

// show lets the broker list these topics, until kcoord has noticed.
func (w *offsetsWorld) show(topics ...Topic) {
	w.fleet.each(func(b *broker) {
		clear(b.topics)
		for _, topic := range topics {
			b.topics[topic.Name] = topic
		}
	})
	for range confirmAfterNoTopic {
		w.topics.Changed(false)
		time.Sleep(2 * time.Second)
	}
}

func TestTopicVanishes(t *testing.T) {
	for name, test := range map[string]func(*offsetsWorld){
		"and returns": func(w *offsetsWorld) {
			w.show()
			w.expectRetry(w.fetch(0))
			w.show(Topic{"a", id(1), 3})
			w.expect(0, 10)
		},
		"for long": func(w *offsetsWorld) {
			w.show()
			time.Sleep(maxAbsence)
			w.expect(0, -1)
			if got := w.list(); len(got) > 0 {
				w.Errorf("the list has %+v", got)
			}
			w.show(Topic{"a", id(1), 3})
			w.expect(0, 10)
		},
		"and the coordinator restarts": func(w *offsetsWorld) {
			w.show()
			w.restart()
			w.expectRetry(w.fetch(0))
			time.Sleep(maxAbsence)
			w.expect(0, -1)
		},
		"while no coordinator runs": func(w *offsetsWorld) {
			w.isLeaderless.Store(true)
			w.show(offsetsTopic)
			w.isLeaderless.Store(false)
			w.restart()
			w.expectRetry(w.fetch(0))
			w.show(offsetsTopic)
			time.Sleep(maxAbsence)
			w.expect(0, -1)
			w.show(Topic{"a", id(1), 3})
			w.expect(0, 10)
		},
		"and another group asks": func(w *offsetsWorld) {
			w.show()
			other := w.fetch(0)
			other.Group = "other"
			w.must(other)
		},
		"and a new topic gets its name": func(w *offsetsWorld) {
			w.show()
			w.show(Topic{"a", id(2), 3})
			w.expect(0, -1)
			w.show()
			w.restart()
			w.expect(0, -1)
		},
		"after a client has deleted it": func(w *offsetsWorld) {
			w.topics.ChangedByName([]string{"a"}, true)
			w.show()
			w.expect(0, -1)
			w.restart()
			w.expect(0, -1)
		},
	} {
		runWithOffsets(t, name, 1, test)
	}
}

func TestOneBrokerShowsADeletedTopic(t *testing.T) {
	runWithOffsets(t, "its offsets do not return", 3, func(w *offsetsWorld) {
		w.show()
		w.fleet[1].with(func() { w.fleet[1].topics["a"] = Topic{"a", id(1), 3} })
		for range 10 {
			w.topics.Changed(false)
			time.Sleep(2 * time.Second)
			if got, _ := w.ask(group.Copy{Group: "g"}); len(got.(group.Copied).Offsets) > 0 {
				w.Fatalf("the group has %+v", got)
			}
		}
	})
}

// A load balancer leads the existing connections to a broker that shows an earlier topic.
func TestOutdatedIDAtTheSameAddress(t *testing.T) {
	runWithOffsets(t, "gateway", 1, func(w *offsetsWorld) {
		w.show(Topic{"a", id(2), 3}, Topic{"b", id(3), 1})
		w.must(w.commit(0, 4, -1))
		time.Sleep(time.Second)
		synctest.Wait()
		outdated, current := w.fleet[1], newFleet(1, Topic{"a", id(2), 3}, Topic{"b", id(3), 1})[1]
		outdated.with(func() { outdated.topics["a"] = Topic{"a", id(1), 3} })
		w.fleet[1] = current
		for range 10 {
			w.topics.Changed(false)
			time.Sleep(time.Second)
			if resp, err := w.ask(w.fetch(0)); err == nil && resp.(*kmsg.OffsetFetchResponseGroup).Topics[0].Partitions[0].Offset != 4 {
				w.Fatalf("got %+v", resp)
			}
			if err := w.topics.Verify(w.Context(), []string{"b"}); err != nil || w.topics.b.Down() != nil {
				w.Fatalf("other topics are affected: %v, %v", err, w.topics.b.Down())
			}
		}
		w.expectAfterRefresh(0, 4)
	})
}

func TestMetadataRequestsForOffsets(t *testing.T) {
	runWithOffsets(t, "commits that continue, and fetches by id or without an offset", 1, func(w *offsetsWorld) {
		before, byID := w.fleet[1].requests(), w.fetch(0)
		byID.ByID = true
		for offset := int64(10); offset < 100; offset++ {
			w.must(w.commit(0, offset, 3))
			w.commitInTxn(offset + 1)
			w.must(byID)
			w.expect(1, -1)
			time.Sleep(time.Second)
		}
		if got := w.fleet[1].requests() - before; got != 0 {
			w.Errorf("%d Metadata requests, want none", got)
		}
	})
	runWithOffsets(t, "1,000 fetches by name in a second", 1, func(w *offsetsWorld) {
		before := w.fleet[1].requests()
		for range 1000 {
			w.expect(0, 10)
			time.Sleep(time.Millisecond)
		}
		if got := w.fleet[1].requests() - before; got != 50 {
			w.Errorf("%d Metadata requests, want 50", got)
		}
	})
}

func TestSecondBrokerIsUnreachable(t *testing.T) {
	for name, c := range map[string]struct {
		listed []int32
		delay  time.Duration
	}{"listed": {[]int32{1, 2, 3}, secondTimeout}, "no longer listed": {[]int32{1, 3}, 0}} {
		runWithOffsets(t, name, 3, func(w *offsetsWorld) {
			w.fleet[2].with(func() { w.fleet[2].hangs, w.fleet[2].dropsDials = true, true })
			w.fleet.each(func(b *broker) { b.nodes = c.listed })
			w.topics.Changed(false)
			var waited time.Duration
			for range 20 {
				synctest.Wait()
				began := time.Now()
				if err := w.topics.Ask(w.Context(), []string{"a"}, nil); err != nil {
					w.Fatal(err)
				}
				waited += time.Since(began)
				time.Sleep(fastRefresh)
			}
			if waited > c.delay || w.fleet[3].requests() < 19 {
				w.Errorf("20 questions took %v, and broker 3 got %d of them", waited, w.fleet[3].requests())
			}
		})
	}
}

func TestFirstBrokerPauses(t *testing.T) {
	pause := func(b *broker) { b.with(func() { b.hangs = true }) }
	runWithOffsets(t, "the topic is unchanged", 3, func(w *offsetsWorld) {
		pause(w.fleet[1])
		for range 30 {
			began := time.Now()
			w.expect(0, 10)
			if took := time.Since(began); took > 200*time.Millisecond {
				w.Fatalf("a fetch took %v", took)
			}
			time.Sleep(300 * time.Millisecond)
		}
	})
	runWithOffsets(t, "the brokers disagree", 3, func(w *offsetsWorld) {
		synctest.Wait()
		pause(w.fleet[1])
		w.topics.mu.Lock()
		w.topics.hide("a")
		w.topics.mu.Unlock()
		w.expectRetry(w.fetch(0))
	})
	runWithOffsets(t, "the second one pauses too", 3, func(w *offsetsWorld) {
		pause(w.fleet[1])
		pause(w.fleet[2])
		w.expect(0, 10)
	})
	for _, upToDate := range []int32{2, 3} {
		runWithOffsets(t, fmt.Sprintf("only broker %d shows the new topic", upToDate), 3, func(w *offsetsWorld) {
			pause(w.fleet[1])
			w.fleet[upToDate].with(func() { recreate(w.fleet[upToDate]) })
			w.expectRetry(w.fetch(0))
		})
	}
	runWithOffsets(t, "the topic was deleted", 3, func(w *offsetsWorld) {
		pause(w.fleet[1])
		w.fleet.each(func(b *broker) { clear(b.topics) })
		w.expectRetry(w.fetch(0))
	})
}

func TestManyConsumersShareSlowAnswers(t *testing.T) {
	for name, isPaused := range map[string]bool{"all brokers answer": false, "the first broker pauses": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				topics := make([]Topic, 500)
				for i := range topics {
					topics[i] = Topic{fmt.Sprint("t", i), [16]byte{1, byte(i), byte(i >> 8)}, 1}
				}
				f := newFleet(2, topics...)
				f.each(func(b *broker) { b.throttle = 50 * time.Millisecond })
				up := f.open(t, &deletions{})
				f[1].with(func() { f[1].hangs = isPaused })
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				var consumers sync.WaitGroup
				var failed atomic.Int32
				for i := range 10_000 {
					consumers.Go(func() {
						if up.Topics().Verify(ctx, []string{topics[i%len(topics)].Name}) != nil {
							failed.Add(1)
						}
					})
				}
				consumers.Wait()
				if requests := f[1].requests() + f[2].requests(); failed.Load() > 0 || requests > 30 {
					t.Errorf("%d consumers failed, after %d Metadata requests", failed.Load(), requests)
				}
				up.Close()
				time.Sleep(time.Second) // the fake brokers end their throttling
			})
		})
	}
}
