package watcher

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// lister is a broker that only lists its groups.
type lister struct {
	Brokers
	ids []string
}

func (l lister) Each(context.Context, kmsg.Request) ([]kmsg.Response, error) {
	resp := &kmsg.ListGroupsResponse{}
	for _, id := range l.ids {
		resp.Groups = append(resp.Groups, kmsg.ListGroupsResponseGroup{Group: id})
	}
	return []kmsg.Response{resp}, nil
}

func TestListSkipsTheCopiesOfTheMirror(t *testing.T) {
	kept := []string{"own-first", "own-watched", "own-moving", "own-failing", "other"}
	s := &session{groups: []map[string]*group{{"own-watched": {}}}, Watcher: &Watcher{o: Options{
		Shards: 1, Brokers: lister{ids: append(slices.Clone(kept), "own")},
		Owner: func(id string) (isOwn, isMoving bool, err error) {
			if id == "own-failing" {
				err = errors.New("the shard has failed")
			}
			return strings.HasPrefix(id, "own"), id == "own-moving", err
		},
	}}}
	listed, err := s.list(t.Context())
	var got []string
	for _, g := range listed {
		got = append(got, g.Group)
	}
	if err != nil || !slices.Equal(got, kept) {
		t.Errorf("got %v and %v, want %v", got, err, kept)
	}
}
