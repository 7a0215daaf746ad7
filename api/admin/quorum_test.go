package admin

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/storage/quorum"
)

// brokenDisk is the leader of voters 1 to 3. Node 3 is silent. Observer 4 has a silent old disk and a new one.
type brokenDisk struct {
	Quorum
	busy    int // how many changes are refused first
	changed quorum.Member
}

func (*brokenDisk) Status() quorum.Status { return quorum.Status{} }

func (*brokenDisk) Describe(context.Context) (quorum.Description, error) {
	node := func(id int32, disk byte, silence time.Duration) quorum.Progress {
		return quorum.Progress{Member: quorum.Member{Node: id, Directory: [16]byte{disk}}, LastFetch: time.Now().Add(-silence)}
	}
	gone := func(id int32, isRemoved bool) quorum.Progress {
		return quorum.Progress{Member: quorum.Member{Node: id, Attendance: quorum.Attendance{IsGone: true, IsRemoved: isRemoved}}, End: -1}
	}
	const heartbeat = 70 * time.Millisecond
	return quorum.Description{
		Leader: 1, Voters: []quorum.Progress{node(1, 1, 0), node(2, 2, heartbeat), node(3, 3, time.Minute)},
		Observers: []quorum.Progress{node(4, 5, heartbeat), node(4, 4, time.Minute), gone(5, false), gone(6, true), gone(7, true), node(7, 7, heartbeat)},
	}, nil
}

func (b *brokenDisk) AddVoter(_ context.Context, m quorum.Member, _ bool) error {
	if b.busy--; b.busy >= 0 {
		return quorum.ErrTimedOut
	}
	b.changed = m
	return nil
}

func (b *brokenDisk) Remove(ctx context.Context, node int32, directory [16]byte) error {
	if node < 3 {
		return quorum.ErrNoMajority
	}
	return b.AddVoter(ctx, quorum.Member{Node: node, Directory: directory}, true)
}

func TestChangeVoters(t *testing.T) {
	for name, tc := range map[string]struct {
		remove    bool
		node      int32
		directory string
		busy      int
		wantDisk  byte
		wantError string
	}{
		"add the disk that responds":  {node: 4, busy: 3, wantDisk: 5},
		"add a node that lags":        {node: 4, busy: 1000, wantError: "Unavailable"},
		"add a voter":                 {node: 3, wantError: "run kcoord quorum remove 3 first"},
		"add an unknown node":         {node: 9, wantError: "node 9 is not an observer"},
		"remove the silent voter":     {remove: true, node: 3, busy: 1, wantDisk: 3},
		"remove the wrong voter":      {remove: true, node: 2, wantError: "FailedPrecondition"},
		"remove an observer":          {remove: true, node: 4, busy: 1, wantDisk: 5},
		"remove a node that has left": {remove: true, node: 6, wantError: "node 6 is not a voter or an observer"},
		"remove an old disk again":    {remove: true, node: 7, wantError: "to remove the new one too, add --directory-id"},
		"add a node that is gone":     {node: 5, wantError: "check that it is running"},
		"remove another disk":         {remove: true, node: 3, directory: "other", wantError: "is not a voter"},
	} {
		synctest.Test(t, func(t *testing.T) {
			replica := &brokenDisk{busy: tc.busy}
			service := &quorumService{replica: replica, log: zerolog.Nop()}
			change := service.AddVoter
			if tc.remove {
				change = service.RemoveVoter
			}
			_, err := change(t.Context(), &adminpb.VoterRequest{NodeId: tc.node, DirectoryId: tc.directory})
			if replica.changed.Directory[0] != tc.wantDisk || (err == nil) != (tc.wantError == "") || err != nil && !strings.Contains(err.Error(), tc.wantError) {
				t.Errorf("%s: changed %v, error %v", name, replica.changed, err)
			}
		})
	}
}

func TestDescribeNamesGoneNodeAndBroker(t *testing.T) {
	service := &quorumService{replica: &brokenDisk{}, brokerOf: func(m quorum.Member) int32 { return m.Node - 5 }}
	resp, err := service.DescribeQuorum(t.Context(), &adminpb.DescribeQuorumRequest{})
	if all := resp.GetObservers(); err != nil || len(all) != 4 || all[0].GetGone() || all[0].BrokerId != nil || !all[2].GetGone() || all[2].BrokerId == nil {
		t.Errorf("got %v, %v", all, err)
	}
}

// autoJoin makes a new disk of node 3 a voter while it refuses a change.
type autoJoin struct{ brokenDisk }

func (a *autoJoin) Describe(ctx context.Context) (quorum.Description, error) {
	d, err := a.brokenDisk.Describe(ctx)
	if a.busy == 0 {
		d.Voters[2].Directory = [16]byte{9}
	}
	return d, err
}

func TestRetryOfRemovalKeepsNewDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		replica := &autoJoin{brokenDisk{busy: 1}}
		service := &quorumService{replica: replica, log: zerolog.Nop()}
		if _, err := service.RemoveVoter(t.Context(), &adminpb.VoterRequest{NodeId: 3}); replica.changed.Node != 0 {
			t.Errorf("removed %v, error %v", replica.changed, err)
		}
	})
}
