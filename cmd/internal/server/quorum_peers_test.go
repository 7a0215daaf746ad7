package server

import (
	"reflect"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/nodekey"
	"github.com/kcoord/kcoord/storage/quorum"
)

func TestOnlyOlderReleasesLackAKey(t *testing.T) {
	current, unregistered := quorum.Member{Info: info{Port: 1, Key: nodekey.Own()}.encode()}, quorum.Member{}
	if voters := []quorum.Member{unregistered, current}; !hasKey(voters, nodekey.Own()) || hasKey(voters, "") || hasKey(voters, "other") {
		t.Error("a quorum of this release must accept exactly its own keys")
	}
	if older := (quorum.Member{Info: []byte(`{"host":"h","port":1,"level":2}`)}); !hasKey([]quorum.Member{current, older}, "") {
		t.Error("the requests of an older release are not accepted")
	}
}

func TestMajorityHeardAt(t *testing.T) {
	for _, tc := range []struct {
		fetches []int64
		want    int64
	}{
		{[]int64{9}, 9},
		{[]int64{9, 5}, 5},
		{[]int64{1, 9, 8}, 8},
		{[]int64{9, 1, 8, 2}, 2},
		{[]int64{3, 9, 1, 8, 2}, 3},
	} {
		var voters []quorum.Progress
		for _, second := range tc.fetches {
			voters = append(voters, quorum.Progress{LastFetch: time.Unix(second, 0)})
		}
		if got := majorityHeardAt(voters).Unix(); got != tc.want {
			t.Errorf("%v: got %d, want %d", tc.fetches, got, tc.want)
		}
	}
}

func TestReachOfVoters(t *testing.T) {
	member := func(node int32, i info) quorum.Member { return quorum.Member{Node: node, Info: i.encode()} }
	s := quorum.Status{
		Self: member(1, info{Broker: 11, HasBroker: true, Missed: []int32{13}}),
		Voters: []quorum.Member{
			member(1, info{}), member(2, info{Broker: 12, Missed: []int32{}}),
			{Node: 3, Info: []byte(`{"broker":13,"hasBroker":true}`)}, // an older release
		},
	}
	want := map[int32]quorum.Reach{1: {HasBroker: true, IsStopping: true, Missed: []int32{13}}, 2: {Missed: []int32{}}, 3: {HasBroker: true}}
	if got := reachOf(s, []int32{12, 13}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v, want %#v", got, want)
	}
}

func TestUnreachableSidecarHasNoAdvantage(t *testing.T) {
	sidecar := func(id int32, missed ...int32) quorum.Member {
		return quorum.Member{Node: id, Info: info{Broker: id, HasBroker: true, Missed: append([]int32{}, missed...)}.encode()}
	}
	got := reachOf(quorum.Status{Self: sidecar(1, 2), Voters: []quorum.Member{sidecar(2), sidecar(3)}}, nil)
	if !reflect.DeepEqual(got[2], got[1]) || len(got[3].Missed) != 0 {
		t.Errorf("only node 3 is fitter than node 1, but got %+v", got)
	}
}
