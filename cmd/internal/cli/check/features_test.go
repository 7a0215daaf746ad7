package check

import (
	"context"
	"fmt"
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/kafka/upstream"
)

func answering(answer *adminpb.ClusterFeatures) AskKcoord {
	return func(context.Context) *adminpb.ClusterFeatures { return answer }
}

func TestClusterFeatures(t *testing.T) {
	const nothing = `^\[\]$`
	tooLow := &adminpb.ClusterFeatures{TooLow: []*adminpb.LowFeature{{Text: "Too low.", Command: "raise it"}}}
	for name, test := range map[string]struct {
		metadata, group int16
		isRunning       bool
		answer          *adminpb.ClusterFeatures
		want            string
	}{
		"all features are on":    {33, 1, true, nil, nothing},
		"groups need a feature":  {33, 0, true, tooLow, `WARN Too low. raise it`},
		"also before Kafka 4":    {21, 0, true, tooLow, `WARN Too low. raise it`},
		"nothing needs it":       {33, 0, true, &adminpb.ClusterFeatures{}, nothing},
		"kcoord does not answer": {33, 0, true, nil, `WARN The cluster is at group.version=0\. .*kcoord downgrade status`},
		"Kafka 3 never has it":   {21, 0, true, nil, nothing},
		"before the first start": {33, 0, false, tooLow, nothing},
	} {
		versions := &kmsg.ApiVersionsResponse{FinalizedFeatures: []kmsg.ApiVersionsResponseFinalizedFeature{
			{Name: "metadata.version", MaxVersionLevel: test.metadata},
			{Name: "group.version", MaxVersionLevel: test.group},
			{Name: "transaction.version", MaxVersionLevel: 1},
		}}
		c := &checker{conn: &upstream.Conn{Versions: versions}, isRunning: test.isRunning, askKcoord: answering(test.answer)}
		c.clusterFeatures(t.Context())
		if got := fmt.Sprint(c.found); !regexp.MustCompile(test.want).MatchString(got) {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}
