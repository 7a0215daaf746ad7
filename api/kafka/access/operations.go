package access

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Operations is a set of operations on a resource, with a bit for each kmsg.ACLOperation.
type Operations = int32

// GroupOperations asks the broker which operations the client may perform on the groups that it may describe. Unlike test
// requests, this makes the broker log no denials. The result leaves out the groups that this broker does not coordinate.
//
// The broker's own coordinator may still be starting, because Kafka creates __consumer_offsets only when a client first looks for
// a coordinator. In that case GroupOperations calls wait, and asks again if wait returns true.
func GroupOperations(b Broker, groups []string, wait func() bool) (map[string]Operations, error) {
	found := make(map[string]Operations, len(groups))
	for batch := range batches(groups) {
		for isStarting := false; ; {
			isLoading, err := addOperations(b, batch, found)
			if err != nil {
				return nil, err
			}
			if len(found) == 0 && !isLoading && !isStarting {
				if isStarting, err = startCoordinator(b, batch[0]); err != nil {
					return nil, err
				}
			}
			if isReady := !isLoading && (len(found) > 0 || !isStarting); isReady || !wait() {
				break
			}
		}
	}
	return found, nil
}

// addOperations sends a DescribeGroups, and stores the authorized operations of each described group in found. It reports whether
// the broker is still loading some of the groups.
func addOperations(b Broker, groups []string, found map[string]Operations) (isLoading bool, err error) {
	// Version 5 is the last one that describes an unknown group without an error.
	resp, err := send[*kmsg.DescribeGroupsResponse](b, &kmsg.DescribeGroupsRequest{Version: 5, Groups: groups, IncludeAuthorizedOperations: true})
	if err != nil {
		return false, err
	}
	for i := range resp.Groups {
		g := &resp.Groups[i]
		if g.ErrorCode == 0 && g.AuthorizedOperations > 0 {
			found[g.Group] = g.AuthorizedOperations
		}
		isLoading = isLoading || g.ErrorCode == kerr.CoordinatorLoadInProgress.Code
	}
	return isLoading, nil
}

// startCoordinator sends a FindCoordinator for a group, which makes Kafka create __consumer_offsets if it is missing. It reports
// whether the group has no coordinator yet.
func startCoordinator(b Broker, group string) (isStarting bool, err error) {
	resp, err := send[*kmsg.FindCoordinatorResponse](b, &kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: group})
	return err == nil && resp.ErrorCode == kerr.CoordinatorNotAvailable.Code, err
}

// manyGroups is the number of groups from which kcoord first tries to learn a client's rights on all of them with one
// DescribeGroups. For fewer groups, kcoord skips that request, and tests the right on each group separately.
const manyGroups = 4

// grantsByOperations returns a function that tries to confirm a right on many groups with one DescribeGroups. The function does
// nothing for fewer than manyGroups groups. It grants the right on each group whose authorized operations include the given one.
// It leaves all other groups undecided, so that the next test request checks them. The broker logs the denials of that test
// request, as it would for the client's own request.
func grantsByOperations(operation kmsg.ACLOperation) func(Broker, []string, codes) error {
	return func(b Broker, groups []string, got codes) error {
		if len(groups) < manyGroups {
			return nil
		}
		found := map[string]Operations{}
		_, err := addOperations(b, groups, found)
		for group, operations := range found {
			if operations&(1<<operation) != 0 {
				got[group] = 0
			}
		}
		return err
	}
}
