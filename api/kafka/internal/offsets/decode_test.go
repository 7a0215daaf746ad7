package offsets

import (
	"errors"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/calltest"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/internal/codec/recordbin"
)

// FuzzDecodeCommit compares the decoder with kmsg.
func FuzzDecodeCommit(f *testing.F) {
	for v := int16(2); v <= 10; v++ {
		req := calltest.CommitOf(calltest.TopicOf("t", [16]byte{7}, 0, 1), calltest.TopicOf("u", [16]byte{8}))
		req.Version, req.InstanceID = v, new("i")
		f.Add(v, req.AppendTo(nil))
		req.InstanceID, req.Topics[0].Partitions[0].Metadata = nil, nil
		f.Add(v, req.AppendTo(nil))
	}
	s := newServer(f)
	f.Fuzz(func(t *testing.T, v int16, body []byte) {
		if v < 2 || v > 10 {
			return
		}
		k := newCall(s, commitAPI, v)
		if k.decodeCommit(body) != nil {
			return
		}
		want := kmsg.NewPtrOffsetCommitRequest()
		want.Version = v
		if err := want.ReadFrom(body); err != nil {
			t.Fatalf("kmsg does not read it: %v", err)
		}
		want.Group, want.MemberID, want.InstanceID = javaString(want.Group), javaString(want.MemberID), javaStringPtr(want.InstanceID)
		got := k.commit.request
		if len(got.Topics) == 0 {
			got.Topics = nil
		}
		for i := range want.Topics { // the decoder does not keep tags
			w, g := &want.Topics[i], &got.Topics[i]
			w.UnknownTags = kmsg.Tags{}
			w.Topic = javaString(w.Topic)
			if len(g.Partitions) == 0 {
				g.Partitions = nil
			}
			if len(w.Partitions) == 0 {
				w.Partitions = nil
			}
			for j := range w.Partitions {
				w.Partitions[j].UnknownTags = kmsg.Tags{}
				w.Partitions[j].Metadata = javaStringPtr(w.Partitions[j].Metadata)
			}
		}
		if len(want.Topics) == 0 {
			want.Topics = nil
		}
		want.UnknownTags = kmsg.Tags{}
		if !reflect.DeepEqual(&got, want) {
			t.Fatalf("got  %+v\nwant %+v", &got, want)
		}
	})
}

// TestCommitMemoryIsClean checks that a request does not contain data of the previous one, whose memory it uses.
func TestCommitMemoryIsClean(t *testing.T) {
	s := newServer(t, "t")
	k := newCall(s, commitAPI, 9)
	for _, parts := range [][]int32{{0, 1, 0, 1, 1}, {1}, {0, 0, 0}, {}} {
		req := calltest.CommitOf(calltest.TopicOf("t", [16]byte{}, parts...), calltest.TopicOf("none", [16]byte{}, parts...))
		req.Version = 9
		for i := range req.Topics[0].Partitions {
			req.Topics[0].Partitions[i].Metadata = nil
		}
		if err := k.decodeCommit(req.AppendTo(nil)); err != nil {
			t.Fatal(err)
		}
		got := k.commit.request.Topics
		if len(got) != 2 || len(got[0].Partitions) != len(parts) || len(got[1].Partitions) != len(parts) {
			t.Fatalf("%+v", got)
		}
		for i, p := range parts {
			if got[0].Partitions[i].Metadata != nil || *got[1].Partitions[i].Metadata != *req.Topics[1].Partitions[i].Metadata || got[1].Partitions[i].Partition != p {
				t.Fatalf("%+v", got[1].Partitions[i])
			}
		}
		k.Call.Reset()
		k.Conn, k.Server = &conn{}, s
	}
}

// FuzzDecodeFetch compares the decoder with kmsg. Each request uses the memory of the previous one.
func FuzzDecodeFetch(f *testing.F) {
	for v := int16(1); v <= 10; v++ {
		req := calltest.FetchOf(v, [16]byte{7}, "g", "h")
		req.Version = v
		f.Add(v, req.AppendTo(nil))
		if v >= 8 {
			req.Groups[0].Topics, req.Groups[1].MemberID = nil, new("m")
		} else {
			req.Topics = nil
		}
		f.Add(v, req.AppendTo(nil))
	}
	s := newServer(f)
	f.Fuzz(func(t *testing.T, v int16, body []byte) {
		if v < 1 || v > 10 {
			return
		}
		k := newCall(s, fetchAPI, v)
		for range 2 {
			k.Call.Reset()
			k.Conn, k.Server = &conn{}, s
			if k.decodeFetch(body) != nil {
				return
			}
		}
		want := kmsg.NewPtrOffsetFetchRequest()
		want.Version = v
		if err := want.ReadFrom(body); err != nil {
			t.Fatalf("kmsg does not read it: %v", err)
		}
		if v < 8 {
			want.Groups = []kmsg.OffsetFetchRequestGroup{wantGroup(want)}
		}
		if len(k.fetch.groups) != len(want.Groups) || k.fetch.requireStable != want.RequireStable {
			t.Fatalf("got  %+v %v\nwant %+v", k.fetch.groups, k.fetch.requireStable, want)
		}
		for i := range want.Groups { // the decoder does not keep tags
			w, g := &want.Groups[i], &k.fetch.groups[i]
			w.UnknownTags, w.Group, w.MemberID = kmsg.Tags{}, javaString(w.Group), javaStringPtr(w.MemberID)
			for j := range w.Topics {
				w.Topics[j].UnknownTags, w.Topics[j].Topic = kmsg.Tags{}, javaString(w.Topics[j].Topic)
				if len(w.Topics[j].Partitions) == 0 && len(g.Topics) == len(w.Topics) && len(g.Topics[j].Partitions) == 0 {
					w.Topics[j].Partitions, g.Topics[j].Partitions = nil, nil
				}
			}
			if !reflect.DeepEqual(g, w) {
				t.Fatalf("got  %+v\nwant %+v", g, w)
			}
		}
	})
}

// wantGroup returns the only group of a request below version 8.
func wantGroup(req *kmsg.OffsetFetchRequest) kmsg.OffsetFetchRequestGroup {
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = req.Group
	if req.Topics != nil {
		g.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
	}
	for _, t := range req.Topics {
		g.Topics = append(g.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	return g
}

// javaString replaces invalid UTF-8, as Kafka does.
func javaString(s string) string { return recordbin.JavaString([]byte(s)) }

func javaStringPtr(s *string) *string {
	if s == nil {
		return nil
	}
	j := javaString(*s)
	return &j
}

// TestLongestArrays checks that arrays have the same limit as in Kafka.
func TestLongestArrays(t *testing.T) {
	s := newServer(t)
	for n, want := range map[int]error{wire.MaxArrayLen: nil, wire.MaxArrayLen + 1: wire.ErrMalformed} {
		commit := calltest.CommitOf(kmsg.OffsetCommitRequestTopic{Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, n)})
		commit.Version = 2
		if err := newCall(s, commitAPI, 2).decodeCommit(commit.AppendTo(nil)); !errors.Is(err, want) {
			t.Errorf("OffsetCommit with %d partitions: %v", n, err)
		}
		fetch := kmsg.OffsetFetchRequest{Version: 1, Topics: make([]kmsg.OffsetFetchRequestTopic, n)}
		if err := newCall(s, fetchAPI, 1).decodeFetch(fetch.AppendTo(nil)); !errors.Is(err, want) {
			t.Errorf("OffsetFetch with %d topics: %v", n, err)
		}
	}
}
