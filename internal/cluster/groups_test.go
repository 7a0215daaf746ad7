package cluster_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// sampleBroker is the fake broker with its sample. It counts the requests about groups, and can change its responses.
type sampleBroker struct {
	*clustertest.Broker
	requests int
	edit     func(kmsg.Response) error // may be nil
}

func (b *sampleBroker) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	resp, err := b.Broker.Send(ctx, node, req)
	if key := kmsg.Key(req.Key()); err != nil || key == kmsg.Metadata || key == kmsg.FindCoordinator {
		return resp, err
	}
	b.requests++
	if b.edit != nil {
		err = b.edit(resp)
	}
	return resp, err
}

func (b *sampleBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return b.Send(ctx, clustertest.NodeID, req)
}

// A question returns its answer as text.
type question func(ctx context.Context, b *sampleBroker, ids []string) []string

func result(value any, err error) string {
	if code, isCode := errors.AsType[*kerr.Error](err); isCode {
		return code.Message
	}
	if err != nil {
		return "unknown"
	}
	return fmt.Sprint(value)
}

func askHas(ctx context.Context, b *sampleBroker, ids []string) (texts []string) {
	found, err := cluster.LookUp(ctx, b, entity.Group, ids)
	for _, id := range ids {
		texts = append(texts, result(found[id].Has, cmp.Or(err, found[id].Err)))
	}
	return texts
}

func askPresences(q cluster.Query) question {
	return func(ctx context.Context, b *sampleBroker, ids []string) (texts []string) {
		all, _ := cluster.Presences(ctx, b, ids, q)
		for _, p := range all {
			words := append([]string{cmp.Or(p.Type, "missing")}, p.MemberIDs()...)
			if p.HidesMembers {
				words = append(words, "hidden")
			}
			if p.LacksConsumers {
				words = append(words, "without KIP-848")
			}
			texts = append(texts, result(strings.Join(words, " "), p.Err))
		}
		return texts
	}
}

func askDescription(ctx context.Context, b *sampleBroker, ids []string) []string {
	d, err := cluster.DescribeGroup(ctx, cluster.New(b), ids[0])
	return []string{result(fmt.Sprintf("%s %T", d.Type, d.Group), err)}
}

func askGroup(ctx context.Context, b *sampleBroker, ids []string) []string {
	g, err := cluster.FindGroup(ctx, cluster.New(b), ids[0])
	if err != nil {
		return []string{result(nil, err)}
	}
	return []string{fmt.Sprint(g.GroupType, g.Members, numbers(g.Offsets))}
}

func askList(ctx context.Context, b *sampleBroker, ids []string) (texts []string) {
	brokers := cluster.New(b)
	groups, err := cluster.ListGroupsExcept(ctx, brokers, func(id string) bool { return !slices.Contains(ids, id) })
	err = cmp.Or(err, cluster.AddMembers(ctx, brokers, groups))
	_ = cluster.AddOffsets(ctx, brokers, groups)
	for _, g := range groups {
		texts = append(texts, result(fmt.Sprint(g.Description.Type, g.Members, numbers(g.Offsets)), cmp.Or(err, g.OffsetsErr)))
	}
	return texts
}

func askOffsets(s cluster.Stability) question {
	return func(ctx context.Context, b *sampleBroker, ids []string) (texts []string) {
		all, _ := cluster.FetchOffsets(ctx, b, ids, s)
		for _, f := range all {
			texts = append(texts, result(numbers(f.Offsets), f.Err))
		}
		return texts
	}
}

func askHidden(topics ...string) question {
	return func(ctx context.Context, b *sampleBroker, ids []string) []string {
		var missing []cluster.Offset
		for _, topic := range topics {
			missing = append(missing, cluster.Offset{Topic: topic})
		}
		return []string{result("none", cluster.CheckNoneHidden(ctx, b, ids[0], missing, cluster.RequireStable))}
	}
}

func numbers(offsets []cluster.Offset) (all []int64) {
	for _, o := range offsets {
		all = append(all, o.Offset)
	}
	return all
}

func playing(r clustertest.Release) func(*sampleBroker) {
	return func(b *sampleBroker) { b.Release = r }
}

func refusing(key kmsg.Key, err *kerr.Error) func(*sampleBroker) {
	return func(b *sampleBroker) { b.Refusals[key] = err.Code }
}

// editing changes the responses of one API.
func editing[R kmsg.Response](edit func(R)) func(*sampleBroker) {
	return func(b *sampleBroker) {
		b.edit = func(resp kmsg.Response) error {
			if typed, is := resp.(R); is {
				edit(typed)
			}
			return nil
		}
	}
}

// answeringOnce lets all requests after the first one fail.
func answeringOnce(r clustertest.Release) func(*sampleBroker) {
	return func(b *sampleBroker) {
		b.Release = r
		b.edit = func(kmsg.Response) error {
			if b.requests > 1 {
				return context.DeadlineExceeded
			}
			return nil
		}
	}
}

func TestMeaningOfAnswers(t *testing.T) {
	var (
		members    = askPresences(cluster.Query{Depth: cluster.ConsumerMembers})
		allMembers = askPresences(cluster.Query{Depth: cluster.AllMembers})
		probe      = askPresences(cluster.Query{ProbesConsumers: func(string, cluster.Presence) bool { return true }})
		offsets    = askOffsets(cluster.IgnorePending)

		kafka4, kafka39  = playing(clustertest.Kafka4), playing(clustertest.Kafka39)
		kafka37, kafka28 = playing(clustertest.Kafka37), playing(clustertest.Kafka28)

		omitsClassic  = editing(func(r *kmsg.DescribeGroupsResponse) { r.Groups = r.Groups[1:] })
		omitsConsumer = editing(func(r *kmsg.ConsumerGroupDescribeResponse) { r.Groups = r.Groups[1:] })
		omitsOffsets  = editing(func(r *kmsg.OffsetFetchResponse) { r.Groups = r.Groups[1:] })
		lacksTopic    = editing(func(r *kmsg.OffsetFetchResponse) {
			r.Groups[0].Topics[0].Partitions[0].ErrorCode = kerr.UnknownTopicOrPartition.Code
		})
		showsAll = func(b *sampleBroker) { b.Topics["hidden"] = clustertest.Topic{Partitions: 1} }
	)
	for _, c := range []struct {
		rule     string
		broker   func(*sampleBroker)
		ask      question
		ids      string
		want     string
		requests int
	}{
		{"one request finds groups of all types", kafka4, askHas, "missing simple consumer streams share", "false, true, true, true, true", 1},
		{"Kafka 3 needs a second request", kafka39, askHas, "missing consumer hiding", "false, true, true", 2},
		{"a refused API has no groups", kafka37, askHas, "missing classic", "false, true", 2},
		{"a missing API has no groups", kafka28, askHas, "missing classic", "false, true", 1},
		{"no consumer group has the empty name", kafka39, askHas, "", "false", 2},
		{"a denial concerns only its group", kafka4, askHas, "denied simple", "GROUP_AUTHORIZATION_FAILED, true", 1},
		{"an omitted group is unknown", omitsClassic, askHas, "classic simple", "unknown, true", 1},

		{"classic groups cost one request", kafka4, members, "missing classic classic-empty", "missing, classic m, classic", 1},
		{"consumer groups cost two", kafka4, members, "consumer consumer-empty", "consumer m, consumer", 2},
		{"streams and share groups are never missing", kafka4, members, "streams streams-empty share", "other, other, other", 2},
		{"their members cost two more requests", kafka4, allMembers, "streams streams-empty share", "streams m, streams, share m", 4},
		{"a hidden topic does not empty a group", kafka4, members, "hiding", "consumer hidden", 2},
		{"an omitted consumer group is unknown", omitsConsumer, members, "consumer", "unknown", 2},
		{"a loading coordinator proves nothing", refusing(kmsg.ConsumerGroupDescribe, kerr.CoordinatorLoadInProgress), members, "consumer", "COORDINATOR_LOAD_IN_PROGRESS", 2},
		{"a failed request concerns only its groups", answeringOnce(clustertest.Kafka39), members, "classic consumer", "classic m, unknown", 2},
		{"a probe keeps the first answer", kafka4, probe, "classic missing", "classic m, missing", 2},
		{"a probe notices a refused API", kafka37, probe, "simple", "classic without KIP-848", 2},
		{"a probe notices a missing API", kafka28, probe, "simple", "classic without KIP-848", 1},

		{"a description has the response", kafka4, askDescription, "streams", "streams *kmsg.StreamsGroupDescribeResponseGroup", 3},
		{"a missing group has no description", kafka4, askDescription, "missing", "GROUP_ID_NOT_FOUND", 1},
		{"a group that changes its type is not missing", refusing(kmsg.ConsumerGroupDescribe, kerr.GroupIDNotFound), askDescription, "consumer", "unknown", 4},
		{"FindGroup has members and offsets", kafka4, askGroup, "consumer", "consumer[m] [5]", 3},
		{"FindGroup accepts a missing group", kafka4, askGroup, "missing", "[] []", 2},
		{"FindGroup fails for hidden members", kafka4, askGroup, "hiding", "TOPIC_AUTHORIZATION_FAILED", 2},
		{"a list survives hidden members", kafka4, askList, "consumer hiding", "consumer[m] [5], [] [5]", 3},
		{"a share group has no offsets", kafka4, askList, "share", "share[m] []", 2},

		{"one request reads many groups", kafka4, offsets, "simple missing denied streams", "[5], [], GROUP_AUTHORIZATION_FAILED, [5]", 1},
		{"an old broker needs one for each", kafka28, offsets, "simple missing denied classic", "[5], [], GROUP_AUTHORIZATION_FAILED, [5]", 4},
		{"a failure ends these requests", answeringOnce(clustertest.Kafka28), offsets, "simple classic missing", "[5], unknown, unknown", 2},
		{"offsets are sorted", showsAll, offsets, "hiding", "[7 5]", 1},
		{"a negative commit stays visible", kafka4, offsets, "negative", "[-1]", 1},
		{"a missing group has no offsets", refusing(kmsg.OffsetFetch, kerr.GroupIDNotFound), offsets, "missing", "[]", 1},
		{"omitted offsets are unknown", omitsOffsets, offsets, "simple classic", "unknown, [5]", 1},
		{"an empty response is not from an old broker", omitsOffsets, askList, "simple", "unknown", 2},
		{"an unknown topic does not drop its offset", lacksTopic, offsets, "simple classic", "UNKNOWN_TOPIC_OR_PARTITION, [5]", 1},
		{"pending offsets do not count", kafka4, offsets, "pending", "[5]", 1},
		{"pending offsets can be noticed", kafka4, askOffsets(cluster.RequireStable), "pending simple", "UNSTABLE_OFFSET_COMMIT, [5]", 1},
		{"the broker omits a hidden topic", kafka4, offsets, "hiding", "[5]", 1},
		{"naming the topic reveals that", kafka4, askHidden("hidden"), "hiding", "TOPIC_AUTHORIZATION_FAILED", 1},
		{"an old broker reveals it too", kafka28, askHidden("hidden"), "hiding", "TOPIC_AUTHORIZATION_FAILED", 1},
		{"a deleted topic is not hidden", lacksTopic, askHidden("deleted"), "hiding", "none", 1},
		{"a deleted topic does not mask a hidden one", lacksTopic, askHidden("deleted", "hidden"), "hiding", "TOPIC_AUTHORIZATION_FAILED", 1},
		{"complete offsets need no check", kafka4, askHidden(), "hiding", "none", 0},
	} {
		t.Run(c.rule, func(t *testing.T) {
			b := &sampleBroker{Broker: clustertest.Sample()}
			c.broker(b)
			got := strings.Join(c.ask(t.Context(), b, strings.Split(c.ids, " ")), ", ")
			if got != c.want || b.requests != c.requests {
				t.Errorf("got %q after %d requests, want %q after %d", got, b.requests, c.want, c.requests)
			}
		})
	}
}
