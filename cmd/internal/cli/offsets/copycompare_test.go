package offsets

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

// emptyKcoord has no offsets, and cannot read the group 7.
type emptyKcoord struct{ adminpb.OffsetsClient }

func (emptyKcoord) ListOffsets(_ context.Context, req *adminpb.ListOffsetsRequest, _ ...grpc.CallOption) (*adminpb.ListOffsetsResponse, error) {
	if req.GetGroup() == "7" {
		return nil, errors.New("unreadable")
	}
	return &adminpb.ListOffsetsResponse{}, nil
}

func TestImportReadsGroupsInBatches(t *testing.T) {
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer fake.Close()
	raw, err := kgo.NewClient(kgo.SeedBrokers(fake.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	b := &brokerClient{Client: kadm.NewClient(raw), raw: raw, singleBroker: true}
	copies := make([]groupCopy, 250)
	for i := range copies {
		copies[i] = emptyCopy(fmt.Sprint(i), "Empty")
		if err := b.CommitAllOffsets(t.Context(), fmt.Sprint(i), kadm.Offsets{"t": {0: {Topic: "t", At: int64(i)}}}); err != nil {
			t.Fatal(err)
		}
	}
	copies[9].err = errors.New("an earlier step has failed")
	var fetches atomic.Int32
	fake.ControlKey(kmsg.OffsetFetch.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		fetches.Add(1)
		return nil, nil, false
	})
	c := comparison{a: &cli.AdminFlags{}, api: cli.API{OffsetsClient: emptyKcoord{}}, read: b.offsets, pending: &pendingOffsets{isQuiet: []bool{true}}}
	if err := c.run(t.Context(), copies); err != nil || fetches.Load() != 3 {
		t.Errorf("%d requests for %d groups: %v", fetches.Load(), len(copies), err)
	}
	for i, one := range copies {
		changes := one.plan.GetChanges()
		if isCopied := len(changes) == 1 && changes[0].GetNew() == int64(i); isCopied == (i == 7 || i == 9) || isCopied != (one.err == nil) {
			t.Errorf("group %d has the changes %v, and the error %v", i, changes, one.err)
		}
	}
}
