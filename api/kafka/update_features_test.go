package kafka

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/api/kafka/internal/featureupdate"
	"github.com/kcoord/kcoord/metadataversion"
)

func updateOf(kind int8, of ...any) *kmsg.UpdateFeaturesRequest {
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.TimeoutMillis = 1000
	for i := 0; i < len(of); i += 2 {
		f := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
		f.Feature, f.MaxVersionLevel, f.UpgradeType, f.AllowDowngrade = of[i].(string), int16(of[i+1].(int)), kind, kind == featureupdate.SafeDowngrade
		req.FeatureUpdates = append(req.FeatureUpdates, f)
	}
	return req
}

func TestUpdateFeatures(t *testing.T) {
	const mv, tv = "metadata.version", "transaction.version"
	halfForced := updateOf(featureupdate.SafeDowngrade, mv, 20, tv, 0)
	halfForced.FeatureUpdates[1].UpgradeType = featureupdate.UnsafeDowngrade
	for _, tc := range []struct {
		name string
		req  *kmsg.UpdateFeaturesRequest
		dry  bool
		code int16
		says string
		to   metadataversion.Version // 0: unchanged
		tv   int16
	}{
		{"safe downgrade", updateOf(featureupdate.SafeDowngrade, mv, 30), false, 0, "", metadataversion.V4_3_IV0, 2},
		{"validated", updateOf(featureupdate.SafeDowngrade, mv, 30), true, 0, "", 0, 2},
		{"lossy", updateOf(featureupdate.SafeDowngrade, mv, 20), false, 95, "would lose data", 0, 2},
		{"only another update is forced", halfForced, false, 95, "would lose data", 0, 2},
		{"forced", updateOf(featureupdate.UnsafeDowngrade, mv, 20), false, 0, "", metadataversion.V3_8_IV0, 0},
		{"forced, validated", updateOf(featureupdate.UnsafeDowngrade, mv, 20), true, 0, "", 0, 2},
		{"not said to be one", updateOf(featureupdate.Upgrade, mv, 20), false, 95, "Can't downgrade the version", 0, 2},
		{"to a newer one", updateOf(featureupdate.SafeDowngrade, mv, 99), false, 95, "from 1 to 33", 0, 2},
		{"unchanged", updateOf(featureupdate.Upgrade, mv, 33, tv, 2), false, 0, "", 0, 2},
		{"feature", updateOf(featureupdate.SafeDowngrade, tv, 1), false, 0, "", 0, 1},
		{"disabled", updateOf(featureupdate.SafeDowngrade, tv, 0), false, 0, "", 0, 0},
		{"no such level", updateOf(featureupdate.Upgrade, tv, 3), false, 95, "from 0 to 2", 0, 2},
		{"negative", updateOf(featureupdate.SafeDowngrade, tv, -1), false, 95, "less than 0", 0, 2},
		{"no such feature", updateOf(featureupdate.Upgrade, "left.version", 1), false, 95, "no such feature", 0, 2},
		{"twice", updateOf(featureupdate.SafeDowngrade, tv, 1, tv, 0), false, 95, "twice", 0, 2},
		{"all or none", updateOf(featureupdate.SafeDowngrade, tv, 1, "left.version", 0), false, 95, "no such feature", 0, 2},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for version := int16(0); version <= 2; version++ {
				v := newFinalizer()
				s := newTestServer(t, replyOK, func(o *Options) { o.Versions = v })
				tc.req.ValidateOnly = tc.dry
				// Version 0 has neither ValidateOnly nor unsafe downgrades.
				unsupported := version == 0 && (tc.dry || tc.req.FeatureUpdates[0].UpgradeType == featureupdate.UnsafeDowngrade)
				if unsupported {
					continue
				}
				got := do[*kmsg.UpdateFeaturesResponse](s.client(), version, tc.req)
				code, says := got.ErrorCode, got.ErrorMessage
				if version < 2 {
					if len(got.Results) != len(tc.req.FeatureUpdates) {
						t.Fatalf("v%d: %d results", version, len(got.Results))
					}
					code, says = got.Results[0].ErrorCode, got.Results[0].ErrorMessage
				}
				if code != tc.code || tc.code != 0 && !strings.Contains(*says, tc.says) {
					t.Errorf("v%d: %d %v", version, code, *says)
				}
				if by, _ := v.last.By.(audit.Caller); tc.code == 0 && by.Address == "" {
					t.Errorf("v%d: the log does not show who made the change", version)
				}
				want := metadataversion.Latest
				if tc.to != 0 {
					want = tc.to
				}
				if now := v.Finalized(); now.Version != want || now.Levels[metadataversion.TransactionVersion] != tc.tv {
					t.Errorf("v%d: at %s, transaction.version %d", version, now.Version, now.Levels[metadataversion.TransactionVersion])
				}
				announced := announcedVersions(do[*kmsg.ApiVersionsResponse](s.client(), 4, apiVersionsRequest()))
				if produce := announced[kmsg.Produce.Int16()]; produce[1] < 12 {
					t.Errorf("v%d: running producers of transaction version 2 would fall back to Produce %d", version, produce[1])
				}
			}
		})
	}
}
