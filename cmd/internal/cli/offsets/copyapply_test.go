package offsets

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

func TestCopyLimitsTheChangesInFlight(t *testing.T) {
	for changes, want := range map[int]int32{1: groupsAtOnce, changesAtOnce / 3: 3, changesAtOnce + 1: 1} {
		synctest.Test(t, func(t *testing.T) {
			copies := slices.Repeat([]groupCopy{{plan: &adminpb.OffsetsPlan{Changes: make([]*adminpb.OffsetChange, changes)}}}, 2*groupsAtOnce)
			var calls atomic.Int32
			answer := make(chan error)
			go applyCopies(t.Context(), &cli.AdminFlags{}, "copying", copies, func(*adminpb.OffsetsPlan) error {
				calls.Add(1)
				return <-answer
			})
			synctest.Wait()
			if calls.Load() != want {
				t.Errorf("%d groups with %d changes are in flight, want %d", calls.Load(), changes, want)
			}
			close(answer)
			synctest.Wait()
			if int(calls.Load()) != len(copies) {
				t.Errorf("%d of %d groups with %d changes were copied", calls.Load(), len(copies), changes)
			}
		})
	}
}

func TestCopyEndsOnlyIfItCannotGoOn(t *testing.T) {
	const groups = 1000
	var copies []groupCopy
	for i := range groups {
		copies = append(copies, groupCopy{plan: &adminpb.OffsetsPlan{Group: fmt.Sprint(i), Changes: []*adminpb.OffsetChange{{}}}})
	}
	for _, tc := range []struct {
		fails    string // a group, or all
		code     codes.Code
		maxCalls int32
		copied   int
		want     string
	}{
		{"7", codes.FailedPrecondition, groups, groups - 1, "[no]"},
		{"7", codes.Unavailable, groups, groups - 1, "[no; run the command again for the remaining 1 group]"},
		{"all", codes.Unavailable, maxUnavailable + groupsAtOnce, 0, "[no; run the command again for the remaining 1000 groups]"},
		{"all", codes.Canceled, groupsAtOnce, 0, "[interrupted; run the command again for the remaining 1000 groups]"},
	} {
		ctx, cancel := context.WithCancelCause(t.Context())
		var calls atomic.Int32
		copied, errs := applyCopies(ctx, &cli.AdminFlags{}, "copying", copies, func(plan *adminpb.OffsetsPlan) error {
			calls.Add(1)
			if tc.code == codes.Canceled {
				cancel(errors.New("interrupted"))
			}
			if tc.fails == "all" || tc.fails == plan.GetGroup() {
				return status.Error(tc.code, "no")
			}
			return nil
		})
		cancel(nil)
		if len(copied) != tc.copied || calls.Load() > tc.maxCalls || fmt.Sprint(errs) != tc.want {
			t.Errorf("%+v: copied %d groups with %d calls: %v", tc, len(copied), calls.Load(), errs)
		}
	}
}
