package coordinator

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// After many new names, a shard no longer reads the private records of each one.
func TestDeletedGroupsKeepTheirOwnerAmongNewNames(t *testing.T) {
	withOwners(t, func(t *testing.T, w *ownersWorld) {
		leaveOnlyRecord := func(id string) {
			w.brokers.deleted = true
			do[*kmsg.OffsetCommitResponse](t, w.Node, commit(id, "t", 1))
			w.brokers.deleted = false
			if err := w.owners.Write(t.Context(), entity.Name{ID: id}, ownership.Record{Label: "test", Value: []byte("x")}); err != nil {
				t.Fatal(err)
			}
			do[group.GroupDeleted](t, w.Node, group.Delete{Group: id})
		}
		leaveOnlyRecord("broker-before")
		w.crash()
		for i := range 1000 {
			w.expect(fmt.Sprint("new-", i), ownership.Kcoord)
		}
		leaveOnlyRecord("broker-after")
		time.Sleep(time.Minute)
		for _, id := range []string{"broker-before", "broker-after"} {
			s := w.groups.Of(id)
			s.Evict(time.Now().Add(time.Hour))
			s.Look(func(m shards.GroupMachine) {
				if m.Has(id) {
					t.Errorf("%s is still in memory", id)
				}
			})
			w.expect(id, ownership.Kcoord)
		}
	})
}
