package assignor

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func topicID(n int) TopicID { return TopicID{byte(n >> 16), byte(n >> 8), byte(n)} }

// retarget makes a result the present target.
func retarget(spec Spec, r Result) Spec {
	spec.Members = slices.Clone(spec.Members)
	for i, m := range spec.Members {
		spec.Members[i].Target = r[m.ID]
	}
	return spec
}

// TestKafkasResults follows groups through changes. A member is written as id[/instance id]:topics.
func TestKafkasResults(t *testing.T) {
	type step struct{ members, want string }
	for name, tc := range map[string]struct {
		assign func(Spec) Result
		steps  []step
	}{
		"uniform, equal": {Uniform, []step{
			{"m1:a", "m1 a[0 1 2 3 4 5 6]"},
			{"m1:a m2:a", "m1 a[0 1 2 3], m2 a[4 5 6]"},
			{"m1:a m2:a m3:a", "m1 a[0 1 2], m2 a[4 5], m3 a[3 6]"},
			{"m2:a m3:a", "m2 a[0 4 5], m3 a[1 2 3 6]"},
		}},
		"uniform, mixed": {Uniform, []step{
			{"m1:ab", "m1 a[0 1 2 3 4 5 6] b[0 1 2]"},
			{"m1:ab m2:a", "m1 a[0 1] b[0 1 2], m2 a[2 3 4 5 6]"},
			{"m1:ab m2:a m3:b", "m1 a[0 1 6], m2 a[2 3 4 5], m3 b[0 1 2]"},
		}},
		"range": {Range, []step{
			{"m1:ab m2:ab m3:a", "m1 a[0 1 2] b[0 1], m2 a[3 4] b[2], m3 a[5 6]"},
			{"m1:a m2/y:a m3/x:a", "m1 a[5 6], m2 a[3 4], m3 a[0 1 2]"},
			{"m0/y:a m1:a m3/x:a", "m0 a[3 4], m1 a[5 6], m3 a[0 1 2]"},
		}},
	} {
		var result Result
		for _, s := range tc.steps {
			spec := Spec{Partitions: map[TopicID]int32{{'a'}: 7, {'b'}: 3}}
			for text := range strings.FieldsSeq(s.members) {
				ids, topics, _ := strings.Cut(text, ":")
				var m Member
				m.ID, m.InstanceID, _ = strings.Cut(ids, "/")
				for _, c := range []byte(topics) {
					m.Topics = append(m.Topics, TopicID{c})
				}
				spec.Members = append(spec.Members, m)
			}
			result = tc.assign(retarget(spec, result))
			if got := format(result); got != s.want {
				t.Errorf("%s: %s: got %s, want %s", name, s.members, got, s.want)
			}
		}
	}
}

func format(r Result) string {
	var members []string
	for _, text := range slices.Sorted(maps.Keys(r)) {
		a := r[text]
		for _, c := range []byte("ab") {
			if partitions := a[TopicID{c}]; partitions != nil {
				text += fmt.Sprintf(" %c%v", c, partitions)
			}
		}
		members = append(members, text)
	}
	return strings.Join(members, ", ")
}

// drawSpec draws subscriptions with repeated and unknown topics, and targets with partitions that do not exist.
func drawSpec(t *rapid.T, equal bool) Spec {
	const topics = 5
	spec := Spec{Partitions: map[TopicID]int32{}}
	subscription := rapid.SliceOfN(rapid.Map(rapid.IntRange(0, topics), topicID), 0, 2*topics)
	shared := subscription.Draw(t, "shared")
	for i := range rapid.IntRange(0, 8).Draw(t, "members") {
		m := Member{ID: fmt.Sprint("m", i), Topics: shared, Target: Assignment{}}
		if !equal && rapid.Bool().Draw(t, "differs") {
			m.Topics = subscription.Draw(t, "topics")
		}
		if rapid.Bool().Draw(t, "static") {
			m.InstanceID = fmt.Sprint("i", i*5%8)
		}
		spec.Members = append(spec.Members, m)
	}
	for n := range topics {
		spec.Partitions[topicID(n)] = rapid.Int32Range(0, 12).Draw(t, "partitions")
		for partition, m := range rapid.SliceOfN(rapid.IntRange(-1, len(spec.Members)-1), 0, 14).Draw(t, "owners") {
			if m >= 0 {
				target := spec.Members[m].Target
				target[topicID(n)] = append(target[topicID(n)], int32(partition))
			}
		}
	}
	return spec
}

// run checks what holds for both assignors: the input is unchanged, its order does not matter, and each subscribed
// partition goes to exactly one subscriber.
func run(t *rapid.T, assign func(Spec) Result, spec Spec) Result {
	before := fmt.Sprint(spec)
	result := assign(spec)
	if fmt.Sprint(spec) != before {
		t.Fatal("the input has changed")
	}
	shuffled := Spec{rapid.Permutation(spec.Members).Draw(t, "order"), spec.Partitions}
	for i, m := range shuffled.Members {
		shuffled.Members[i].Topics = rapid.Permutation(m.Topics).Draw(t, "order of topics")
	}
	if other := assign(shuffled); !reflect.DeepEqual(other, result) || len(result) != len(spec.Members) {
		t.Fatalf("got %v, and in another order %v", result, other)
	}
	got, want := map[TopicID][]int32{}, map[TopicID][]int32{}
	for _, m := range spec.Members {
		for _, id := range m.Topics {
			for n := int32(len(want[id])); n < spec.Partitions[id]; n++ {
				want[id] = append(want[id], n)
			}
		}
		for id, partitions := range result[m.ID] {
			if !slices.Contains(m.Topics, id) || len(partitions) == 0 || !slices.IsSorted(partitions) {
				t.Fatalf("%v gets %v of %v", m, partitions, id)
			}
			got[id] = slices.Sorted(slices.Values(slices.Concat(got[id], partitions)))
		}
	}
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("assigned %v, want %v", got, want)
	}
	return result
}

func size(a Assignment) (n int) {
	for _, partitions := range a {
		n += len(partitions)
	}
	return n
}

func TestUniformIsBalancedAndAtRest(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		spec := drawSpec(t, false)
		result := run(t, Uniform, spec)
		for _, m := range spec.Members {
			for owner, a := range result {
				if size(a) > size(result[m.ID])+1 && slices.ContainsFunc(m.Topics, func(id TopicID) bool { return a[id] != nil }) {
					t.Fatalf("%s could give a partition to %s: %v", owner, m.ID, result)
				}
			}
		}
		if again := Uniform(retarget(spec, result)); !reflect.DeepEqual(again, result) {
			t.Fatalf("%v became %v without a cause", result, again)
		}
	})
}

func TestUniformMovesFewestPartitions(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		spec := drawSpec(t, true)
		result := run(t, Uniform, spec)
		var had, quotas []int
		kept := 0
		for _, m := range spec.Members {
			valid := 0
			for id, partitions := range m.Target {
				for _, n := range partitions {
					if slices.Contains(m.Topics, id) && n < spec.Partitions[id] {
						valid++
					}
					if slices.Contains(result[m.ID][id], n) {
						kept++
					}
				}
			}
			had, quotas = append(had, valid), append(quotas, size(result[m.ID]))
		}
		slices.Sort(had)
		slices.Sort(quotas)
		possible := 0
		for i := range had {
			possible += min(had[i], quotas[i])
		}
		if kept != possible || len(quotas) > 0 && quotas[len(quotas)-1] > quotas[0]+1 {
			t.Fatalf("%v keeps %d partitions of %d possible", result, kept, possible)
		}
	})
}

func TestUniformResolvesDoubleClaims(t *testing.T) {
	id := TopicID{'a'}
	got := Uniform(Spec{Partitions: map[TopicID]int32{id: 4}, Members: []Member{
		{ID: "m2", Topics: []TopicID{id}, Target: Assignment{id: {-1, 0, 3}}},
		{ID: "m1", Topics: []TopicID{id}, Target: Assignment{id: {3}}},
	}})
	if want := "m1 a[1 3], m2 a[0 2]"; format(got) != want {
		t.Errorf("got %s, want %s", format(got), want)
	}
}

// TestRangeSplitsInOrder also proves co-partitioning: the split depends only on the subscribers and the partition count.
func TestRangeSplitsInOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		spec := drawSpec(t, false)
		result := run(t, Range, spec)
		place := func(m Member) string { return cmp.Or(m.InstanceID, m.ID) } // i… sorts before m…
		for id, count := range spec.Partitions {
			subscribers := slices.DeleteFunc(slices.Clone(spec.Members), func(m Member) bool { return !slices.Contains(m.Topics, id) })
			slices.SortFunc(subscribers, func(a, b Member) int { return cmp.Compare(place(a), place(b)) })
			next := 0
			for i, m := range subscribers {
				want := int(count) / len(subscribers)
				if i < int(count)%len(subscribers) {
					want++
				}
				if got := result[m.ID][id]; len(got) != want || want > 0 && (int(got[0]) != next || int(got[want-1]) != next+want-1) {
					t.Fatalf("%s gets %v of %v, want %d from %d on", m.ID, got, id, want, next)
				}
				next += want
			}
		}
	})
}

// BenchmarkAssign assigns ten partitions for each member. In the incremental runs, a tenth of the members are new.
func BenchmarkAssign(b *testing.B) {
	for _, members := range []int{1000, 10_000} {
		for _, shape := range []struct {
			name                  string
			topics, subscriptions int
		}{
			{"equal", 100, 1}, {"equal-tiny-topics", 10 * members, 1},
			{"mixed", 100, 10}, {"mixed-tiny-topics", 10 * members, 10}, {"all-different", 100, members},
		} {
			spec := largeSpec(members, shape.topics, shape.subscriptions)
			for _, a := range []struct {
				name   string
				assign func(Spec) Result
			}{{"uniform", Uniform}, {"range", Range}} {
				name := fmt.Sprintf("%s/%dx%d/%s", a.name, 10*members, members, shape.name)
				b.Run(name+"/fresh", func(b *testing.B) {
					for b.Loop() {
						a.assign(spec)
					}
				})
				b.Run(name+"/incremental", func(b *testing.B) {
					grown := retarget(spec, a.assign(Spec{spec.Members[:members*9/10], spec.Partitions}))
					for b.Loop() {
						a.assign(grown)
					}
				})
			}
		}
	}
}

// largeSpec returns a group whose first subscription has all topics. Each other one has a random half.
func largeSpec(members, topics, subscriptions int) Spec {
	random := rand.New(rand.NewPCG(1, 2))
	spec, lists := Spec{Partitions: map[TopicID]int32{}}, make([][]TopicID, subscriptions)
	for n := range topics {
		spec.Partitions[topicID(n)] = int32(10 * members / topics)
		for i := range lists {
			if i == 0 || random.IntN(2) == 0 {
				lists[i] = append(lists[i], topicID(n))
			}
		}
	}
	for i := range members {
		spec.Members = append(spec.Members, Member{ID: fmt.Sprintf("%x", random.Uint64()), Topics: lists[i%subscriptions]})
	}
	return spec
}
