package brokergroups

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
)

// trialMember is the member id in trial requests. No group has this member.
const trialMember = "kcoord-access-test"

func streamsGroupHeartbeat(k *call.Call, req *kmsg.StreamsGroupHeartbeatRequest) error {
	trial := *req
	trial.MemberID, trial.MemberEpoch = trialMember, 1
	request{k: k, req: req, trial: &trial, kind: streams, group: req.Group, creates: req.MemberEpoch == 0, status: func(resp kmsg.Response) status {
		r := resp.(*kmsg.StreamsGroupHeartbeatResponse)
		return status{&r.ErrorCode, &r.ErrorMessage}
	}}.handle()
	return nil
}

func shareGroupHeartbeat(k *call.Call, req *kmsg.ShareGroupHeartbeatRequest) error {
	trial := *req
	trial.MemberID, trial.MemberEpoch = trialMember, 1
	request{k: k, req: req, trial: &trial, kind: share, group: req.GroupID, creates: req.MemberEpoch == 0, status: func(resp kmsg.Response) status {
		r := resp.(*kmsg.ShareGroupHeartbeatResponse)
		return status{&r.ErrorCode, &r.ErrorMessage}
	}}.handle()
	return nil
}

func alterShareGroupOffsets(k *call.Call, req *kmsg.AlterShareGroupOffsetsRequest) error {
	request{k: k, req: req, kind: share, group: req.GroupID, creates: true, status: func(resp kmsg.Response) status {
		r := resp.(*kmsg.AlterShareGroupOffsetsResponse)
		return status{&r.ErrorCode, &r.ErrorMessage}
	}}.handle()
	return nil
}

func deleteShareGroupOffsets(k *call.Call, req *kmsg.DeleteShareGroupOffsetsRequest) error {
	request{k: k, req: req, kind: share, group: req.GroupID, status: func(resp kmsg.Response) status {
		r := resp.(*kmsg.DeleteShareGroupOffsetsResponse)
		return status{&r.ErrorCode, &r.ErrorMessage}
	}}.handle()
	return nil
}

func streamsGroupDescribe(k *call.Call, req *kmsg.StreamsGroupDescribeRequest) error {
	return describe(k, req, func(resp *kmsg.StreamsGroupDescribeResponse) (groups []described) {
		for i := range resp.Groups {
			g := &resp.Groups[i]
			groups = append(groups, described{g.Group, status{&g.ErrorCode, &g.ErrorMessage}})
		}
		return groups
	}, streams.notFound)
}

func shareGroupDescribe(k *call.Call, req *kmsg.ShareGroupDescribeRequest) error {
	return describe(k, req, func(resp *kmsg.ShareGroupDescribeResponse) (groups []described) {
		for i := range resp.Groups {
			g := &resp.Groups[i]
			groups = append(groups, described{g.GroupID, status{&g.ErrorCode, &g.ErrorMessage}})
		}
		return groups
	}, share.notFound)
}

// describeShareGroupOffsets handles DescribeShareGroupOffsets requests. As in Kafka, a missing group gets no error.
func describeShareGroupOffsets(k *call.Call, req *kmsg.DescribeShareGroupOffsetsRequest) error {
	return describe(k, req, func(resp *kmsg.DescribeShareGroupOffsetsResponse) (groups []described) {
		for i := range resp.Groups {
			g := &resp.Groups[i]
			groups = append(groups, described{g.GroupID, status{&g.ErrorCode, &g.ErrorMessage}})
		}
		return groups
	}, func(string) failure { return failure{} })
}
