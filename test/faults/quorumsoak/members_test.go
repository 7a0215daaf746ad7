//go:build kafka

package quorumsoak

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

const memberCount = 10

// startMembers lets members join, and checks them until stopMembers is called or the test ends. Each one joins only
// once, so every leader must know its generation.
func (s *soak) startMembers() {
	ctx, cancel := context.WithCancel(s.t.Context())
	var checking sync.WaitGroup
	s.stopMembers = func() { cancel(); checking.Wait() }
	for i := range memberCount {
		m := s.voters.Join(fmt.Sprint("members", i))
		checking.Add(1)
		s.running.Go(func() {
			defer checking.Done()
			for next := 0; sleep(ctx, 300*time.Millisecond/time.Duration(len(s.pools))); next++ {
				if err := checkMember(m, s.pools[next%len(s.pools)]); err != nil {
					s.t.Error(err)
					return
				}
			}
		})
	}
}

// checkMember sends a heartbeat, a commit, and the commit of a zombie. It ignores the errors that clients retry.
func checkMember(m rig.Member, p *pool) error {
	commit := func(generation int32) error {
		return p.commit(rawclient.CommitRequest(m.Group, m.ID, generation, offsetsTopic, 0, 1, 1, nil))
	}
	resp, err := ask(p, &kmsg.HeartbeatRequest{
		Version: rawclient.HeartbeatVersion, Group: m.Group, MemberID: m.ID, Generation: m.Generation,
	}, kmsg.NewPtrHeartbeatResponse())
	if err = cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode)); err == nil {
		err = commit(m.Generation)
	}
	if code, ok := errors.AsType[*kerr.Error](err); ok && !code.Retriable {
		return fmt.Errorf("group %s: %s refused the member of generation %d: %w", m.Group, p.node, m.Generation, err)
	}
	if err == nil && commit(m.Generation-1) == nil {
		return fmt.Errorf("group %s: %s accepted a commit from an earlier generation", m.Group, p.node)
	}
	return nil
}
