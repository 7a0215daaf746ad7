package check

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

func TestClustersThatCannotWork(t *testing.T) {
	withoutMarkers := kversion.V3_9_0()
	withoutMarkers.SetMaxKeyVersion(kmsg.WriteTxnMarkers.Int16(), -1)
	for name, tc := range map[string]struct {
		versions       *kversion.Versions
		broker, kcoord string // a setting of each
		failure        string
	}{
		"Kafka 2.7":          {versions: kversion.V2_7_0(), failure: "Kafka 2.8 or later"},
		"Kafka 2.8":          {versions: kversion.V2_8_0(), broker: "inter.broker.protocol.version=2.8-IV1"},
		"no markers":         {versions: withoutMarkers, failure: "does not serve WriteTxnMarkers"},
		"authorizer and 3.2": {versions: kversion.V3_2_0(), broker: "authorizer.class.name=a", failure: "Kafka 3.3 or later"},
		"rights and 2.8":     {versions: kversion.V2_8_0(), kcoord: "authorization.enable=true", failure: "Kafka 3.3 or later"},
		"rights and 3.3":     {versions: kversion.V3_3_0(), kcoord: "authorization.enable=true"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			options := []kfake.Opt{kfake.MaxVersions(tc.versions)}
			if key, value, ok := strings.Cut(tc.broker, "="); ok {
				options = append(options, kfake.BrokerConfigs(map[string]string{key: value}))
			}
			all := run(t, append(strings.Fields(tc.kcoord), "upstream="+startBroker(t, options...).ListenAddrs()[0], "listen=127.0.0.1:0")...)
			if tc.failure != "" {
				expect(t, all, Fail, tc.failure)
			} else if slices.ContainsFunc(all, isFailure) {
				t.Errorf("a failure in %v", all)
			}
		})
	}
}

func TestOldProtocolOnlyWarns(t *testing.T) {
	b := startBroker(t, kfake.MaxVersions(kversion.V2_8_0()), kfake.BrokerConfigs(map[string]string{"inter.broker.protocol.version": "2.7-IV2"}))
	expect(t, run(t, "upstream="+b.ListenAddrs()[0], "listen=127.0.0.1:0"), Warn, "topics have no ids")
}

func TestOneBrokerIsTooOld(t *testing.T) {
	b := startBroker(t, kfake.NumBrokers(2))
	b.ControlKey(kmsg.ApiVersions.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		resp := req.ResponseKind().(*kmsg.ApiVersionsResponse)
		kversion.V2_7_0().EachMaxKeyVersion(func(key, last int16) {
			resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key, MaxVersion: last})
		})
		return resp, nil, b.CurrentNode() == 1
	})
	expect(t, run(t, "upstream="+b.ListenAddrs()[0], "listen=127.0.0.1:0"), Fail, "Some brokers (1) are too old")
}
