package embedded

import (
	"context"
	"net"
	"testing"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// TestOldMetadata checks that Metadata v0 creates the topic that it names, and that an empty list means all topics.
func TestOldMetadata(t *testing.T) {
	b, err := Start(Options{Advertised: "127.0.0.1:1", AutoCreateTopics: true, Log: zerolog.Nop()})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	cl, err := kgo.NewClient(kgo.SeedBrokers("127.0.0.1:1"), kgo.MaxVersions(kversion.V0_8_2()),
		kgo.Dialer(func(ctx context.Context, _, _ string) (net.Conn, error) { return b.Dial(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	for _, topics := range [][]kmsg.MetadataRequestTopic{{{Topic: new("made")}}, {}} {
		req := kmsg.MetadataRequest{Topics: topics}
		resp, err := req.RequestWith(t.Context(), cl.SeedBrokers()[0])
		if err != nil || resp.Version != 0 || len(resp.Topics) != 1 || resp.Topics[0].ErrorCode != 0 {
			t.Errorf("with %d topics: %+v, %v", len(topics), resp, err)
		}
	}
}
