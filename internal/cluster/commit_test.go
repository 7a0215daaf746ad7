package cluster_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
)

func TestCommitDoesNotReachALaterTopic(t *testing.T) {
	b := clustertest.New()
	b.Topics["t"] = clustertest.Topic{ID: [16]byte{2}, Partitions: 1}
	commit := func(id [16]byte) error {
		return cluster.CommitOffsets(t.Context(), cluster.New(b), "g", []cluster.Offset{{Topic: "t", Offset: 5}}, map[string][16]byte{"t": id})
	}
	if err := commit([16]byte{1}); !errors.Is(err, kerr.UnknownTopicID) || !strings.Contains(err.Error(), "t-0") || len(b.Offsets["g"]) > 0 {
		t.Errorf("the earlier topic: %v, with the offsets %v", err, b.Offsets["g"])
	}
	if err := errors.Join(commit([16]byte{2}), commit([16]byte{})); err != nil {
		t.Error(err)
	}
}
