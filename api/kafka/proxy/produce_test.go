package proxy

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// denying is a client that lacks all rights on some names.
type denying map[string]bool

func (d denying) Denied(access.Right, []string) (map[string]bool, error) { return d, nil }

func TestADeniedTopicDoesNotCountAsHidden(t *testing.T) {
	l := &upstream.Lookup{ByName: map[string]*upstream.Topic{"own": nil, "foreign": nil, "known": {}}, Err: kerr.TopicAuthorizationFailed}
	hidden, err := hiddenTopics(l, denying{"foreign": true})
	if err != nil || !slices.Equal(hidden, []txn.HiddenTopic{{Name: "own"}}) {
		t.Errorf("the hidden topics are %v: %v", hidden, err)
	}
}
