package upgrade_test

import (
	"testing"

	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/storage"
)

func TestOwnFeaturesOfEarlierReleases(t *testing.T) {
	for features, opens := range map[string]bool{`"kcoord.level":1,"kcoord.moves":1`: true, `"kcoord.level":2`: false, `"kcoord.other":1`: false} {
		ledger := `{"format":1,"metadata.version":"4.3-IV0","had_owners":true,"features":{` + features + `}}`
		s := fakeStore{durable: []storage.Record{{Value: []byte(ledger)}}}
		if _, _, err := upgrade.ReadFinalized(s.Latest); (err == nil) != opens {
			t.Errorf("%s: %v", features, err)
		}
	}
}
