package cli

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/text/table"
)

// ListGroups asks for all pages, and returns them as one response. It warns if the offsets of some groups are unknown.
// Each page has its own CallTimeout, so ctx needs no deadline.
func (a API) ListGroups(ctx context.Context, req *adminpb.ListGroupsRequest, options ...grpc.CallOption) (*adminpb.ListGroupsResponse, error) {
	req = proto.CloneOf(req)
	req.Paged = true
	all, err := Call(ctx, a.GroupsClient.ListGroups, req, options...)
	if err != nil {
		return nil, err
	}
	for all.NextPage != nil {
		req.Page = all.GetNextPage()
		page, err := Call(ctx, a.GroupsClient.ListGroups, req, options...)
		if err != nil {
			return nil, err
		}
		page.Groups, page.LagAgeMs = append(all.Groups, page.Groups...), all.LagAgeMs // keep the first page's LagAgeMs, because the lag on that page was computed first
		page.EndsUnknown, page.OffsetsUnknown = cmp.Or(all.EndsUnknown, page.EndsUnknown), cmp.Or(all.OffsetsUnknown, page.OffsetsUnknown)
		all = page
	}
	slices.SortFunc(all.Groups, func(a, b *adminpb.ListedGroup) int { return cmp.Compare(a.GetGroup(), b.GetGroup()) })
	if all.OffsetsUnknown != "" {
		Warnf("Warning: the offsets of some groups are unknown: %s", table.Plain(all.OffsetsUnknown))
	}
	return all, nil
}

// IsPartial reports whether the lag or its age is unknown in some partitions of a group.
func IsPartial(g *adminpb.ListedGroup) bool {
	return g.GetUncommittedPartitions()+g.GetUnknownPartitions() > 0
}

// WarnOfLag prints notes about a list of groups to stderr. It explains the column LOST if a group has lost records. It also warns
// if the lag of some groups is not fully known, and names one of them.
func WarnOfLag(groups []*adminpb.ListedGroup) {
	if slices.ContainsFunc(groups, HasLost) {
		fmt.Fprintln(os.Stderr, lostNote)
	}
	unknown := slices.DeleteFunc(slices.Clone(groups), func(g *adminpb.ListedGroup) bool { return !IsPartial(g) || g.GetIgnored() })
	if len(unknown) > 0 {
		Warnf("Warning: the lag or its age is unknown in some partitions of %s, such as %q. kcoord groups describe shows them.",
			table.Count(int64(len(unknown)), "group"), unknown[0].GetGroup())
	}
}
