package cluster

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// firstBatchedFind is the first version of FindCoordinator that accepts several keys.
const firstBatchedFind = 4

// readForm describes a read request without the groups, ids or topics that it asks for. Calls with the same form can be merged
// into one request.
type readForm struct {
	api            kmsg.Key
	version        int16
	kind           int8 // the key type of a FindCoordinator request
	withOperations bool
}

// readFormOf splits a request into its form and the groups, ids or topics that it asks for. It ignores all other fields, so the
// caller must check that the result rebuilds the same request.
func readFormOf(req kmsg.Request) (f readForm, names []string, isRead bool) {
	f = readForm{api: kmsg.Key(req.Key()), version: req.GetVersion()}
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		f.withOperations = req.IncludeTopicAuthorizedOperations
		return f, convert(req.Topics, func(t kmsg.MetadataRequestTopic) string { return textOf(t.Topic) }), true
	case *kmsg.FindCoordinatorRequest:
		f.kind, names = req.CoordinatorType, slices.Clone(req.CoordinatorKeys)
	case *kmsg.DescribeGroupsRequest:
		f.withOperations, names = req.IncludeAuthorizedOperations, slices.Clone(req.Groups)
	case *kmsg.ConsumerGroupDescribeRequest:
		f.withOperations, names = req.IncludeAuthorizedOperations, slices.Clone(req.Groups)
	case *kmsg.OffsetFetchRequest:
		names = convert(req.Groups, func(g kmsg.OffsetFetchRequestGroup) string { return g.Group })
	case *kmsg.DescribeProducersRequest:
		names = convert(req.Topics, func(t kmsg.DescribeProducersRequestTopic) string { return t.Topic })
	}
	return f, names, len(names) > 0
}

// request is the reverse of readFormOf.
func (f readForm) request(names []string) (req kmsg.Request) {
	switch f.api {
	case kmsg.Metadata:
		topics := convert(names, func(name string) kmsg.MetadataRequestTopic { return kmsg.MetadataRequestTopic{Topic: &name} })
		req = &kmsg.MetadataRequest{Topics: topics, IncludeTopicAuthorizedOperations: f.withOperations}
	case kmsg.FindCoordinator:
		req = &kmsg.FindCoordinatorRequest{CoordinatorType: f.kind, CoordinatorKey: names[0], CoordinatorKeys: names}
	case kmsg.DescribeGroups:
		req = &kmsg.DescribeGroupsRequest{Groups: names, IncludeAuthorizedOperations: f.withOperations}
	case kmsg.ConsumerGroupDescribe:
		req = &kmsg.ConsumerGroupDescribeRequest{Groups: names, IncludeAuthorizedOperations: f.withOperations}
	case kmsg.OffsetFetch:
		req = fetchRequest(names, IgnorePending)
	default:
		req = ReadProbe(names)
	}
	req.SetVersion(f.version)
	return req
}

// ReadProbe returns a harmless request that tests the right Read on topics. It names a partition that does not exist, and the
// broker checks the right before it notices that.
func ReadProbe(topics []string) *kmsg.DescribeProducersRequest {
	return &kmsg.DescribeProducersRequest{Topics: convert(topics, func(name string) kmsg.DescribeProducersRequestTopic {
		return kmsg.DescribeProducersRequestTopic{Topic: name, Partitions: []int32{math.MaxInt32}}
	})}
}

// picker returns the part of a response that concerns the given groups, ids or topics.
type picker func(names []string) (_ kmsg.Response, isComplete bool)

// pickerOf returns the picker for a response. It returns nil if the response's version can answer for only one group or id.
func pickerOf(resp kmsg.Response, version int16) picker {
	switch resp := resp.(type) {
	case *kmsg.MetadataResponse:
		return pickFrom(resp, func(r *kmsg.MetadataResponse) *[]kmsg.MetadataResponseTopic { return &r.Topics },
			func(t *kmsg.MetadataResponseTopic) string { return textOf(t.Topic) })
	case *kmsg.FindCoordinatorResponse:
		if version >= firstBatchedFind {
			return pickFrom(resp, func(r *kmsg.FindCoordinatorResponse) *[]kmsg.FindCoordinatorResponseCoordinator {
				return &r.Coordinators
			},
				func(c *kmsg.FindCoordinatorResponseCoordinator) string { return c.Key })
		}
	case *kmsg.DescribeGroupsResponse:
		return pickFrom(resp, func(r *kmsg.DescribeGroupsResponse) *[]kmsg.DescribeGroupsResponseGroup { return &r.Groups },
			func(g *kmsg.DescribeGroupsResponseGroup) string { return g.Group })
	case *kmsg.ConsumerGroupDescribeResponse:
		return pickFrom(resp, func(r *kmsg.ConsumerGroupDescribeResponse) *[]kmsg.ConsumerGroupDescribeResponseGroup {
			return &r.Groups
		},
			func(g *kmsg.ConsumerGroupDescribeResponseGroup) string { return g.Group })
	case *kmsg.OffsetFetchResponse:
		if version >= firstBatchedFetch {
			return pickFrom(resp, func(r *kmsg.OffsetFetchResponse) *[]kmsg.OffsetFetchResponseGroup { return &r.Groups },
				func(g *kmsg.OffsetFetchResponseGroup) string { return g.Group })
		}
	case *kmsg.DescribeProducersResponse:
		return pickFrom(resp, func(r *kmsg.DescribeProducersResponse) *[]kmsg.DescribeProducersResponseTopic { return &r.Topics },
			func(t *kmsg.DescribeProducersResponseTopic) string { return t.Topic })
	}
	return nil
}

// pickFrom returns a picker that selects answers from resp by name. The function listOf returns the field of a response that
// contains the answers.
func pickFrom[Response, Answer any](resp *Response, listOf func(*Response) *[]Answer, nameOf func(*Answer) string) picker {
	all := *listOf(resp)
	byName := make(map[string]*Answer, len(all))
	for i := range all {
		byName[nameOf(&all[i])] = &all[i]
	}
	return func(names []string) (kmsg.Response, bool) {
		part, answers := new(*resp), make([]Answer, len(names))
		for i, name := range names {
			if byName[name] == nil {
				return nil, false
			}
			answers[i] = *byName[name]
		}
		*listOf(part) = answers
		return any(part).(kmsg.Response), true
	}
}

// convert applies f to each element. It never returns nil, because a nil list in a Metadata request asks for all topics.
func convert[From, To any](all []From, f func(From) To) []To {
	converted := make([]To, len(all))
	for i := range all {
		converted[i] = f(all[i])
	}
	return converted
}
