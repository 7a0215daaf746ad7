package web

import (
	"regexp"
	"testing"

	pb "github.com/kcoord/kcoord/api/admin/adminpb"
)

func TestPartitionsAreSortedAndFiltered(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.answers["DescribeGroups"] = described(&pb.DescribedGroup{
			State:   "Stable",
			Members: []*pb.Member{{ClientId: "Reader", Assignment: []*pb.TopicPartitions{{Topic: "v1", Partitions: []int32{2}}}}},
			Offsets: []*pb.PartitionOffset{
				{Topic: "v1", Lag: new(int64(1)), LagSeconds: new(5.0), Metadata: "checkpoint-7"},
				{Topic: "v1", Partition: 1, Lag: new(int64(9)), LagSeconds: new(1.0)},
				{Topic: "v1", Partition: 2, Lag: new(int64(5)), LagSeconds: new(9.0)},
			},
		})
		row := regexp.MustCompile(`<tr data-key="(\d)">`)
		for query, want := range map[string]string{
			"": "012", "sort=lag": "120", "sort=seconds": "201", "sort=other": "012",
			"filter=1": "1", "filter=V1": "012", "filter=v1-2": "2", "filter=read": "2", "filter=none": "",
		} {
			r, got := h.get("/group?id=a&"+query), ""
			r.expect(200, "Lag 15")
			for _, found := range row.FindAllStringSubmatch(r.html, -1) {
				got += found[1]
			}
			if got != want {
				h.t.Errorf("%s: the rows are %q, want %q", query, got, want)
			}
		}
		h.get("/group?id=a").expect(200, "Metadata", "checkpoint-7")
		h.get("/group?id=a&filter=none").expect(200, "0 of 3 partitions", "!Metadata")
	})
}
