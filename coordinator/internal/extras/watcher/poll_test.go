package watcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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
	for ids, want := range map[string]string{
		"":                                 "poll [], taken [], empty true, <nil>",
		"own":                              "poll [], taken [], empty false, <nil>",
		"own own-watched own-moving other": "poll [own-moving other], taken [own-watched], empty false, <nil>",
		"own-failing":                      "poll [], taken [], empty false, the shard has failed",
	} {
		watched := &group{}
		watched.kind = classicKind
		s := &session{groups: []map[string]*group{{"own-watched": watched}}, Watcher: &Watcher{o: Options{
			Shards: 1, Brokers: lister{ids: strings.Fields(ids)},
			Owner: func(id string) (isOwn, isMoving bool, err error) {
				if id == "own-failing" {
					err = errors.New("the shard has failed")
				}
				return strings.HasPrefix(id, "own"), id == "own-moving", err
			},
		}}}
		l := s.list(t.Context())
		var polled []string
		for _, g := range l.groups {
			polled = append(polled, g.Group)
		}
		if got := fmt.Sprintf("poll %v, taken %v, empty %t, %v", polled, l.taken, l.isEmpty, cmp.Or(l.err, s.fatal)); got != want {
			t.Errorf("%q: got %s, want %s", ids, got, want)
		}
	}
}
