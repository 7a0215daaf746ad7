package groups

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// askGroups completes one part of the call for each group of a batched request. A group that was forwarded to the broker gets its
// result from passed[id]. Any other group gets a denial if the client lacks the right r on it. For the remaining groups,
// askGroups sends ask(id) to the group's shard, and uses the reply.
func askGroups(k *call.Call, ids []string, passed map[string]call.Part, r access.Right, ask func(id string) group.Request, respond call.ResponseFunc) {
	denied := k.Denied(r, withoutPassed(ids, passed)...)
	k.ExpectParts(len(ids), respond)
	for i, id := range k.EachName(entity.Group, ids, passed) {
		switch p, isPassed := passed[id]; {
		case isPassed:
			k.CompletePart(i, p.Resp, p.Err)
		case denied[id]:
			k.CompletePart(i, nil, r.Denial())
		default:
			k.Conn.Groups().Group(ask(id), func(resp group.Response, err error) { k.Guard(func() { k.CompletePart(i, resp, err) }) })
		}
	}
}

func withoutPassed(ids []string, passed map[string]call.Part) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
		_, isPassed := passed[id]
		return isPassed
	})
}

// splitDenied separates the results of denied groups from the others, because Kafka's responses list the two kinds one after the
// other. Both lists keep their order. The list of allowed groups reuses the memory of the argument.
func splitDenied[G any](groups []G, code func(*G) int16) (allowed, denied []G) {
	allowed = groups[:0]
	for i := range groups {
		if code(&groups[i]) == kerr.GroupAuthorizationFailed.Code {
			denied = append(denied, groups[i])
		} else {
			allowed = append(allowed, groups[i])
		}
	}
	return allowed, denied
}

// ownGroups returns the results that kcoord has built, without those that the broker has sent. The broker has already applied the
// client's rights to its results.
func ownGroups[G any](groups []G, passed map[string]call.Part, id func(*G) string) (own []*G) {
	for i := range groups {
		if _, isPassed := passed[id(&groups[i])]; !isPassed {
			own = append(own, &groups[i])
		}
	}
	return own
}
