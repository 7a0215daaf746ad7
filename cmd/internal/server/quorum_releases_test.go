package server

import (
	"testing"

	"github.com/kcoord/kcoord/storage/quorum"
)

func TestOnlyOldReleasesPinTheTransactionVersion(t *testing.T) {
	for shared, isRefused := range map[string]bool{
		`{"port":9092,"level":2}`:           true,
		`{"port":9092,"level":2,"key":"k"}`: false,
		``:                                  false, // the node has never run
	} {
		err := checkTxnVersionReleases([]quorum.Member{{Info: []byte(shared)}})
		if (err != nil) != isRefused {
			t.Errorf("%s: %v", shared, err)
		}
	}
}
