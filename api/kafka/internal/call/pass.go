package call

import (
	"errors"
	"iter"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// Only handlers may call the functions in this file. A handler calls them before it checks rights and topics, because the broker
// makes both checks itself for the groups and transactional ids that it owns.

// Question asks whether kcoord or the broker owns a group or transactional id.
type Question = ownership.Question

// Refusal is a Kafka error code, used as a Go error. It means that kcoord's member check has refused to forward a request.
type Refusal int16

func (r Refusal) Error() string { return kerr.TypedErrorForCode(int16(r)).Message }

// OfGroup returns a Question about the owner of a group. The member may be empty.
func OfGroup(id, member string) Question {
	return Question{Name: entity.Name{Kind: entity.Group, ID: id}, Asker: member}
}

// OfTxn returns a Question about a transactional id.
func OfTxn(id string) Question { return Question{Name: entity.Name{Kind: entity.Txn, ID: id}} }

// Announce returns a Question about the owner of a group, like OfGroup. Use it for a request that changes the group: the Question
// also names the request's sender, so that the group's history can record who made the change. The member may be empty. For an
// offset commit, the caller adds a history.Mark for each offset.
func (k *Call) Announce(group, member string, generation int32) Question {
	q, p := OfGroup(group, member), &history.Passage{ID: rand.Uint64(), By: k.Conn.Sender().Actor}
	q.Passage, p.Connection = p, k.Conn.Number()
	if member != "" {
		p.By.MemberID, p.By.Generation = member, generation
	}
	return q
}

// PassThrough sends a request to the broker if the broker owns its group or transactional id. It reports whether it has completed
// the call. The broker's response goes to the client unchanged. If the forwarding fails, or the owner is unknown or has changed
// meanwhile, fail builds the response from the error.
func (k *Call) PassThrough(q Question, req kmsg.Request, fail ResponseFunc) bool {
	p, isPassed := k.Pass(q, func() (kmsg.Response, error) { return k.Forward(req) })
	if !isPassed {
		return false
	}
	k.Respond = nil
	if p.Err != nil {
		k.Respond = fail
	}
	k.Complete(p.Resp, p.Err)
	return true
}

// Pass calls forward if the broker owns the group or transactional id, and returns the result. It returns false if kcoord is the
// owner. It does not complete the call.
//
// A request that the broker refuses has no lasting effect at kcoord. kcoord does not record the sender as a member. And if
// q.Claim has made the broker the owner of the id, Pass ends that claim.
func (k *Call) Pass(q Question, forward func() (kmsg.Response, error)) (p Part, isPassed bool) {
	if k.Conn.Owns(q.Name) {
		return Part{}, false
	}
	var resp kmsg.Response
	var isClaimed bool
	member := q.Asker
	q.Asker, q.MayCreate = "", true
	err, isPassed := k.passAll([]Question{q}, func(_ []string, again []Question, before []ownership.Answer) (err error) {
		if resp, err = forward(); err == nil && VerdictOf(resp) == Accepted {
			again[0].Asker = member
		}
		if q.Passage != nil {
			again[0].Passage = q.Passage.Answered(err == nil && VerdictOf(resp) == Accepted)
		}
		isClaimed = before[0].IsClaimed
		return err
	})[q.ID]
	if isClaimed && VerdictOf(resp) == Refused {
		k.Recheck(q.Name)
	}
	if err != nil || !isPassed {
		return Part{Err: err}, isPassed
	}
	return Part{Resp: resp}, true
}

// Recheck makes kcoord ask the broker again whether it has some groups or transactional ids. kcoord treats those that the broker
// does not have as new.
func (k *Call) Recheck(names ...entity.Name) {
	questions := make([]Question, len(names))
	for i, name := range names {
		questions[i] = Question{Name: name, Recheck: true, NoWait: true}
	}
	k.Conn.Owners(questions)
}

// PassAll selects the groups or transactional ids that the broker owns. If there are any, it calls forward once with them,
// without duplicates. The result has an entry for each id that kcoord must not handle. The entry is nil if the client may get the
// broker's answer, and otherwise the error for that id.
//
// PassAll checks the owners again after the broker has answered. If an id has begun to change its owner meanwhile, the new owner
// may lack the effect of the request. So the client must send the request again, unless API.SurvivesTake is set.
func (k *Call) PassAll(questions []Question, forward func(names []string) error) map[string]error {
	return k.passAll(questions, func(names []string, _ []Question, _ []ownership.Answer) error { return forward(names) })
}

// passAll is like PassAll, but passes two more arguments to forward. Like PassAll, it checks the owners twice: before it calls
// forward, and after. The argument named before contains the answers of the first check. The argument named again contains the
// questions for the second check, and forward may change them.
func (k *Call) passAll(questions []Question, forward func(names []string, again []Question, before []ownership.Answer) error) map[string]error {
	passed := map[string]error{}
	var atBroker []Question
	var before []ownership.Answer
	var names []string
	for i, v := range k.Conn.Owners(questions) {
		q := questions[i]
		switch _, isRepeated := passed[q.ID]; {
		case isRepeated:
		case v.Refusal != 0:
			passed[q.ID] = Refusal(v.Refusal)
		case v.Owner == ownership.Nobody:
			passed[q.ID] = coordinator.ErrNotCoordinator // clients look for the coordinator again
		case v.Owner == ownership.Broker:
			passed[q.ID], q.Claim, q.Passage, q.Offsets = nil, false, nil, nil // the second check must only read the owner: if it made the broker the owner again, it would miss a change of the owner
			atBroker, before, names = append(atBroker, q), append(before, v), append(names, q.ID)
		}
	}
	if names == nil {
		return passed
	}
	if err := forward(names, atBroker, before); err != nil {
		for _, name := range names {
			passed[name] = err
		}
		return passed
	}
	for i, v := range k.Conn.Owners(atBroker) {
		switch {
		case v.Owner == ownership.Kcoord && k.API.SurvivesTake:
			delete(passed, names[i])
		case v.Owner != before[i].Owner || v.Stamp != before[i].Stamp:
			passed[names[i]] = coordinator.ErrNotCoordinator
		}
	}
	return passed
}

// PassBatch forwards the part of a batched request that concerns the broker's groups or transactional ids. The function forward
// returns the broker's results for these ids. PassBatch returns a Part for each id that kcoord must not handle. The Part's Resp
// is a *T.
func PassBatch[T any](k *Call, kind entity.Kind, names []string, forward func(names []string) ([]T, error), name func(*T) string) map[string]Part {
	var questions []Question
	for _, name := range names {
		if q := (Question{Name: entity.Name{Kind: kind, ID: name}}); !k.Conn.Owns(q.Name) {
			questions = append(questions, q)
		}
	}
	if questions == nil {
		return nil
	}
	results := map[string]*T{}
	passed := k.PassAll(questions, func(names []string) error {
		all, err := forward(names)
		for i := range all {
			results[name(&all[i])] = &all[i]
		}
		return err
	})
	parts := make(map[string]Part, len(passed))
	for name, err := range passed {
		switch result := results[name]; {
		case err != nil:
			parts[name] = Part{Err: err}
		case result == nil:
			parts[name] = Part{Err: coordinator.ErrNotCoordinator}
		default:
			parts[name] = Part{Resp: result}
		}
	}
	return parts
}

// RenewOwnersAfter is the age of a request from which EachName looks owners up again. Before that, nearly all answers that
// PassAll has got are still valid.
const RenewOwnersAfter = 250 * time.Millisecond

// EachName iterates over the ids of a batched request, for a handler that sends each of them to its shard. The argument passed
// has the ids that kcoord must not handle. See ownership.WithOwners.
func (k *Call) EachName(kind entity.Kind, ids []string, passed map[string]Part) iter.Seq2[int, string] {
	needsOwner := func(name entity.Name) bool {
		_, isPassed := passed[name.ID]
		return !isPassed && time.Since(k.Began) >= RenewOwnersAfter && !k.Conn.Owns(name)
	}
	return ownership.WithOwners(kind, ids, needsOwner, func(questions []Question) { k.Conn.Owners(questions) })
}

// BrokerVersion returns the version in which Forward sends the request. Among the versions that the broker serves, it is the
// nearest to the client's. If the broker cannot be asked, BrokerVersion returns the client's version, and Forward fails.
func (k *Call) BrokerVersion() int16 {
	first, last, err := k.Conn.BrokerVersions(k.API.Key)
	if err != nil {
		return k.Version
	}
	return min(max(k.Version, first), last)
}

// Forward sends a request of the call's API to the broker, on the client's own connection. The client gets the
// broker's throttle time. The handler must have adapted the request to BrokerVersion.
func (k *Call) Forward(req kmsg.Request) (kmsg.Response, error) {
	req.SetVersion(k.BrokerVersion())
	return k.ForwardAsIs(req)
}

// ForwardAsIs is like Forward, but keeps the version of the request, which may belong to another API.
func (k *Call) ForwardAsIs(req kmsg.Request) (kmsg.Response, error) {
	first, last, err := k.Conn.BrokerVersions(kmsg.Key(req.Key()))
	if v := req.GetVersion(); errors.Is(err, kerr.UnsupportedVersion) || err == nil && (v < first || v > last) {
		return nil, kerr.UnsupportedVersion
	}
	var resp kmsg.Response
	if err == nil {
		resp, err = k.Conn.Forward(req)
	}
	if err != nil {
		return nil, coordinator.ErrNotCoordinator
	}
	if t, ok := resp.(kmsg.ThrottleResponse); ok {
		millis, _ := t.Throttle()
		k.ThrottleMillis = max(k.ThrottleMillis, millis)
	}
	return resp, nil
}
