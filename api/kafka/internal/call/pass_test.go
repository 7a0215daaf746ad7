package call

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// changingOwner gives one answer in the first check of the owners, and another one in later checks.
type changingOwner struct {
	Conn
	next, later ownership.Answer
	asked       []Question
}

func (*changingOwner) Owns(entity.Name) bool { return false }

func (c *changingOwner) Owners(questions []Question) []ownership.Answer {
	answers := slices.Repeat([]ownership.Answer{c.next}, len(questions))
	c.next, c.asked = c.later, append(c.asked, questions...)
	return answers
}

func (c *changingOwner) call() *Call { return &Call{Conn: c, API: &API{Key: kmsg.JoinGroup}} }

func TestOwnerChangesDuringJoin(t *testing.T) {
	for _, owner := range []ownership.Owner{ownership.Kcoord, ownership.Nobody} {
		c := changingOwner{next: ownership.Answer{Owner: ownership.Broker}, later: ownership.Answer{Owner: owner}}
		p, _ := c.call().Pass(OfGroup("g", ""), func() (kmsg.Response, error) { return &kmsg.JoinGroupResponse{}, nil })
		if !errors.Is(p.Err, coordinator.ErrNotCoordinator) {
			t.Errorf("to %v: %+v", owner, p)
		}
	}
}

func TestOnlyARefusedClaimIsRechecked(t *testing.T) {
	for _, isClaimed := range []bool{false, true} {
		for _, code := range []int16{0, kerr.InvalidSessionTimeout.Code} {
			answer := ownership.Answer{Owner: ownership.Broker, IsClaimed: isClaimed}
			c := changingOwner{next: answer, later: answer}
			q := OfGroup("g", "")
			q.Claim = true
			c.call().Pass(q, func() (kmsg.Response, error) { return &kmsg.JoinGroupResponse{ErrorCode: code}, nil })
			if c.asked[1].Claim {
				t.Error("the second check claims the group again, which would hide a move")
			}
			if c.asked[len(c.asked)-1].Recheck != (isClaimed && code != 0) {
				t.Errorf("claimed: %t, code %d: the questions are %+v", isClaimed, code, c.asked)
			}
		}
	}
}

func TestBatchWithRepeatedAndUnansweredNames(t *testing.T) {
	answer := ownership.Answer{Owner: ownership.Broker}
	c := changingOwner{next: answer, later: answer}
	parts := PassBatch(c.call(), entity.Group, []string{"a", "b", "a"}, func(names []string) ([]string, error) {
		if !slices.Equal(names, []string{"a", "b"}) {
			t.Errorf("the broker got %q", names)
		}
		return []string{"a"}, nil
	}, func(name *string) string { return *name })
	if parts["a"].Resp == nil || !errors.Is(parts["b"].Err, coordinator.ErrNotCoordinator) {
		t.Errorf("got %+v", parts)
	}
}
