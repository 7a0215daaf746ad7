package kafka

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/model/clients"
)

func firstVersions(c *client) map[kmsg.Key]int16 {
	first := map[kmsg.Key]int16{}
	for _, v := range do[*kmsg.ApiVersionsResponse](c, 0, kmsg.NewPtrApiVersionsRequest()).ApiKeys {
		first[kmsg.Key(v.ApiKey)] = v.MinVersion
	}
	return first
}

func TestDeniedClientsSeeTheVersionsOfKafka4(t *testing.T) {
	s := newTestServer(t, replyOK, func(o *Options) { o.OldClients.Default = "deny" })
	denied := firstVersions(s.client())
	s.srv.Limit(Limits{OldClients: clients.Policy{Default: "deny", ByID: map[string]string{"tester": "warn"}}})
	allowed := firstVersions(s.client())
	if allowed[kmsg.OffsetCommit] != 0 {
		t.Errorf("an allowed client gets %v", allowed)
	}
	for key, want := range map[kmsg.Key]int16{kmsg.Produce: allowed[kmsg.Produce], kmsg.Fetch: 4, kmsg.ListOffsets: 1, kmsg.OffsetCommit: 2, kmsg.Metadata: 0} {
		if got, ok := denied[key]; !ok || got != want {
			t.Errorf("%s begins with version %d, want %d", key.Name(), got, want)
		}
	}
}

func TestDenyClosesOpenConnectionsAndLogsOnce(t *testing.T) {
	s := newTestServer(t, replyOK)
	open := s.client()
	do[*kmsg.OffsetFetchResponse](open, 0, kmsg.NewPtrOffsetFetchRequest())
	s.srv.Limit(Limits{OldClients: clients.Policy{Default: "deny"}})
	for _, c := range []*client{open, s.client()} {
		do[*kmsg.OffsetFetchResponse](c, 1, kmsg.NewPtrOffsetFetchRequest())
		c.send(0, kmsg.NewPtrOffsetFetchRequest())
		c.closed()
	}
	if err := s.srv.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}
	if log := s.log.await(t, "denied a request"); strings.Count(log, `"name":"OffsetFetch"`) != 1 {
		t.Errorf("want one line about the client:\n%s", log)
	}
	if usages, _ := s.srv.OldClients().List(); len(usages) != 1 || usages[0].Requests != 3 || usages[0].Denied != 2 {
		t.Errorf("%+v", usages)
	}
}

func TestClientsListsConnections(t *testing.T) {
	s := newTestServer(t, replyOK)
	s.client() // sends no request, so it has no client id
	do[*kmsg.MetadataResponse](s.client(), 1, kmsg.NewPtrMetadataRequest())
	do[*kmsg.OffsetFetchResponse](s.client(), 0, kmsg.NewPtrOffsetFetchRequest())
	do[*kmsg.ApiVersionsResponse](s.client(), 3, &kmsg.ApiVersionsRequest{ClientSoftwareName: "kgo", ClientSoftwareVersion: "1.2"})
	got := s.srv.Clients()
	if len(got) != 2 || got[0].ID != "tester" || got[0].Connections != 2 || !got[0].IsOld || got[1].Software != "kgo 1.2" || got[1].IsOld {
		t.Errorf("%+v", got)
	}
}
