package access

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// notController is a broker with ZooKeeper that allows one operation on the cluster.
type notController kmsg.ACLOperation

func (b notController) Ask(req kmsg.Request) (kmsg.Response, error) {
	if req.Key() == kmsg.Metadata.Int16() {
		return &kmsg.MetadataResponse{AuthorizedOperations: 1 << b}, nil
	}
	return &kmsg.UpdateFeaturesResponse{ErrorCode: kerr.NotController.Code}, nil
}

func TestClusterAlterWithZooKeeper(t *testing.T) {
	for operation, want := range map[kmsg.ACLOperation]bool{kmsg.ACLOperationAlter: true, kmsg.ACLOperationDescribe: false} {
		if allowed, err := Allowed(notController(operation), ClusterAlter, Cluster); allowed != want || err != nil {
			t.Errorf("with %s: allowed: %t, %v", operation, allowed, err)
		}
	}
}
