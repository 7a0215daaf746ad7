//go:build linux

package main

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/rawclient"
)

const memberCount = 10

// member is the only member of its group. It joins once, so every leader must know its generation.
type member struct {
	group, id  string
	generation int32
}

// startMembers lets members join, and checks them until the run ends.
func (s *soakRun) startMembers() {
	for i := range memberCount {
		var m member
		attempts := 0
		s.await("a member to join", func() error {
			return onAny(s.pools, func(p *pool) error {
				attempts++ // a failed attempt can leave a member behind, so each one uses a new group
				m = member{group: fmt.Sprintf("members%d-%d", i, attempts)}
				return m.join(p)
			})
		})
		go func() {
			for sleep(s.ctx, 300*time.Millisecond) {
				for _, p := range s.pools {
					s.check(m.check(p))
				}
			}
		}()
	}
}

func (m *member) join(p *pool) error {
	joined, err := ask(p, rawclient.JoinRequest(m.group, m.id, 2*waitLimit), kmsg.NewPtrJoinGroupResponse())
	m.id, m.generation = joined.MemberID, joined.Generation
	if err = cmp.Or(err, kerr.ErrorForCode(joined.ErrorCode)); errors.Is(err, kerr.MemberIDRequired) {
		return m.join(p)
	} else if err != nil {
		return err
	}
	synced, err := ask(p, rawclient.SyncRequest(m.group, m.id, m.generation, joined.Members), kmsg.NewPtrSyncGroupResponse())
	return cmp.Or(err, kerr.ErrorForCode(synced.ErrorCode))
}

// check sends a heartbeat, a commit, and the commit of a zombie. It ignores the errors that clients retry.
func (m *member) check(p *pool) error {
	commit := func(generation int32) error {
		return p.commit(rawclient.CommitRequest(m.group, m.id, generation, offsetsTopic, 0, 1, 1, nil))
	}
	resp, err := ask(p, &kmsg.HeartbeatRequest{
		Version: rawclient.HeartbeatVersion, Group: m.group, MemberID: m.id, Generation: m.generation,
	}, kmsg.NewPtrHeartbeatResponse())
	if err = cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode)); err == nil {
		err = commit(m.generation)
	}
	if code, ok := errors.AsType[*kerr.Error](err); ok && !code.Retriable {
		return fmt.Errorf("group %s: %s refused the member of generation %d: %w", m.group, p.node, m.generation, err)
	}
	if err == nil && commit(m.generation-1) == nil {
		return fmt.Errorf("group %s: %s accepted a commit from an earlier generation", m.group, p.node)
	}
	return nil
}
