package upstream

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
)

// addGroups adds groups with offset 10 in a topic of their own. It returns fetches for all their offsets, and last that of "g".
func (w *offsetsWorld) addGroups(count int) (fetches []group.Fetch) {
	topics := []Topic{{"a", id(1), 3}}
	for i := range count {
		topics = append(topics, Topic{fmt.Sprint("t", i), [16]byte{9, byte(i), byte(i >> 8)}, 1})
	}
	w.show(topics...)
	fetchAll := func(id string) group.Fetch {
		return group.Fetch{OffsetFetchRequestGroup: &kmsg.OffsetFetchRequestGroup{Group: id, MemberEpoch: -1}, Memory: new(group.FetchMemory)}
	}
	for _, topic := range topics[1:] {
		commit := w.commit(0, 10, 3)
		commit.Group, commit.Topics[0].Topic, commit.Topics[0].TopicID = topic.Name, topic.Name, topic.ID
		w.must(commit)
		fetches = append(fetches, fetchAll(topic.Name))
	}
	time.Sleep(time.Second)
	return append(fetches, fetchAll("g"))
}

// fetchTogether sends the fetches of one request, and returns the number of groups with offsets and of those that must retry.
// It calls meanwhile after the request's first question.
func (w *offsetsWorld) fetchTogether(fetches []group.Fetch, meanwhile func()) (withOffsets, retries int) {
	verified := w.node.VerifyTopics(fetches)
	meanwhile()
	for _, fetch := range fetches {
		fetch.Verified = verified
		switch resp, err := w.ask(fetch); {
		case errors.Is(err, coordinator.ErrLoading):
			retries++
		case err != nil:
			w.Fatal(err)
		case len(resp.(*kmsg.OffsetFetchResponseGroup).Topics) > 0:
			withOffsets++
		}
	}
	return withOffsets, retries
}

func (w *offsetsWorld) expectTogether(fetches []group.Fetch, meanwhile func(), wantOffsets, wantRetries int) {
	w.Helper()
	if withOffsets, retries := w.fetchTogether(fetches, meanwhile); withOffsets != wantOffsets || retries != wantRetries {
		w.Errorf("%d groups have offsets and %d must retry, want %d and %d", withOffsets, retries, wantOffsets, wantRetries)
	}
}

func TestMetadataRequestsForManyGroups(t *testing.T) {
	for topics, want := range map[int]int{maxNamed: 1, 3 * maxNamed: 3} {
		runWithOffsets(t, fmt.Sprint(topics, " topics"), 1, func(w *offsetsWorld) {
			fetches := w.addGroups(topics - 1)
			w.fleet.each(func(b *broker) { b.delay = 2 * time.Second }) // each question has its own time limit
			before := w.fleet[1].requests()
			w.expectTogether(fetches, func() { time.Sleep(verifiedFor) }, topics, 0)
			if got := w.fleet[1].requests() - before; got != want {
				w.Errorf("%d Metadata requests, want %d", got, want)
			}
			w.fleet.each(func(b *broker) { b.delay = 0 })
			time.Sleep(time.Minute) // until the broker has sent all answers
		})
	}
}

// failTopic lets the brokers answer with an error code for the topic "a".
func (w *offsetsWorld) failTopic(code int16) {
	w.fleet.each(func(b *broker) {
		b.odd = func(_ *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) bool {
			for i, topic := range resp.Topics {
				if *topic.Topic == "a" {
					resp.Topics[i] = kmsg.MetadataResponseTopic{Topic: topic.Topic, ErrorCode: code}
				}
			}
			return true
		}
	})
}

func TestFetchForManyGroupsChecksEachTopic(t *testing.T) {
	runWithOffsets(t, "a topic is created again", 3, func(w *offsetsWorld) {
		fetches := w.addGroups(5)
		w.fleet.each(recreate)
		w.expectTogether(fetches, func() {}, 5, 0)
	})
	runWithOffsets(t, "a topic is created again during the request", 1, func(w *offsetsWorld) {
		w.expectTogether(w.addGroups(5), func() {
			w.fleet.each(recreate)
			w.topics.Ask(w.Context(), []string{"a"}, nil)
		}, 5, 0)
	})
	runWithOffsets(t, "a topic has an error", 1, func(w *offsetsWorld) {
		fetches := w.addGroups(5)
		w.failTopic(kerr.UnknownServerError.Code)
		w.expectTogether(fetches, func() {}, 5, 1)
	})
	runWithOffsets(t, "the account may not describe a topic", 1, func(w *offsetsWorld) {
		fetches := w.addGroups(5)
		w.failTopic(kerr.TopicAuthorizationFailed.Code)
		w.expectTogether(fetches, func() {}, 6, 0)
	})
	runWithOffsets(t, "the offsets of a topic are set aside, and it returns", 1, func(w *offsetsWorld) {
		fetches := w.addGroups(1)
		w.show(Topic{"t0", [16]byte{9}, 1})
		w.expectTogether(fetches, func() {}, 1, 0)
		w.fleet.each(func(b *broker) { b.topics["a"] = Topic{"a", id(1), 3} })
		time.Sleep(verifiedFor)
		w.expectTogether(fetches, func() {}, 2, 0)
	})
	runWithOffsets(t, "the broker hangs", 1, func(w *offsetsWorld) {
		fetches := w.addGroups(5)
		w.fleet.each(func(b *broker) { b.hangs = true })
		began := time.Now()
		w.expectTogether(fetches, func() {}, 0, 6)
		if waited := time.Since(began); waited > 3*time.Second {
			w.Errorf("the request has waited for %s", waited)
		}
	})
}

// TestOneFetchAfterTheOther imitates a lag exporter that sends a request for each group.
func TestOneFetchAfterTheOther(t *testing.T) {
	// round fetches all groups, once the earlier answers of the broker are too old.
	round := func(w *offsetsWorld, fetches []group.Fetch, wantOffsets, wantRetries int) (requests int) {
		w.Helper()
		time.Sleep(verifiedFor)
		before, withOffsets, retries := w.fleet[1].requests(), 0, 0
		for i := range fetches {
			found, failed := w.fetchTogether(fetches[i:i+1], func() {})
			withOffsets, retries = withOffsets+found, retries+failed
		}
		if withOffsets != wantOffsets || retries != wantRetries {
			w.Errorf("%d groups have offsets and %d must retry, want %d and %d", withOffsets, retries, wantOffsets, wantRetries)
		}
		return w.fleet[1].requests() - before
	}
	for _, c := range []struct{ topics, partitionsOfLast, want int }{
		{topics: 200, partitionsOfLast: 3, want: 1},
		{topics: 200, partitionsOfLast: maxRecentPartitions, want: 200},
		{topics: maxNamed + 1, partitionsOfLast: 3, want: maxNamed + 1},
	} {
		runWithOffsets(t, fmt.Sprintf("%+v", c), 1, func(w *offsetsWorld) {
			fetches := w.addGroups(c.topics - 1)
			w.fleet.each(func(b *broker) { b.topics["a"] = Topic{"a", id(1), int32(c.partitionsOfLast)} })
			round(w, fetches, c.topics, 0)
			if got := round(w, fetches, c.topics, 0); got != c.want {
				w.Errorf("%d Metadata requests, want %d", got, c.want)
			}
		})
	}
	runWithOffsets(t, "another topic is created again", 3, func(w *offsetsWorld) {
		fetches := w.addGroups(5)
		round(w, fetches, 6, 0)
		w.fleet.each(recreate)
		round(w, fetches, 5, 0)
	})
	runWithOffsets(t, "the brokers disagree about another topic", 3, func(w *offsetsWorld) {
		fetches := w.addGroups(5)
		round(w, fetches, 6, 0)
		w.fleet[1].with(func() { recreate(w.fleet[1]) })
		round(w, fetches[:5], 5, 0)
	})
	runWithOffsets(t, "another topic has an error", 1, func(w *offsetsWorld) {
		fetches := w.addGroups(5)
		round(w, fetches, 6, 0)
		w.failTopic(kerr.UnknownServerError.Code)
		if got := round(w, fetches[:5], 5, 0); got > 6 {
			w.Errorf("%d Metadata requests: more than one has failed", got)
		}
		round(w, fetches, 5, 1)
	})
}
