package group

import (
	"fmt"

	"github.com/kcoord/kcoord/coordinator/internal/setaside"
	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/internal/model/membercheck"
)

// operation contains what the state machine needs while it handles one request about one group.
type operation struct {
	m       *Machine
	e       *entry
	token   machine.Token
	out     *output
	refusal int16 // the error code with which the request is refused; none: the request is handled
}

// run handles or refuses a request. Any request may have to be refused, because its group is in quarantine or its records are too
// large. So each case names both a handler and a function that builds the refusal.
func (o *operation) run(req Request) {
	switch req.(type) {
	case Commit, TxnCommit, Fetch, setaside.Remove, setaside.PutBack, setaside.Expire:
	default:
		o.m.ownMembers(o.e)
	}
	if o.e.isDraining() && o.e.members != nil && o.drains(req) {
		return
	}
	switch r := req.(type) {
	case Commit:
		answer(o, r, (*Machine).commit, commitReply)
	case TxnCommit:
		answer(o, r, (*Machine).txnCommit, refuseTxnCommit)
	case Fetch:
		answer(o, r, (*Machine).fetch, refuseFetch)
	case Heartbeat:
		answer(o, r, (*Machine).heartbeat, refuseHeartbeat)
	case ConsumerHeartbeat:
		answer(o, r, (*Machine).consumerHeartbeat, refuseConsumerHeartbeat)
	case ResolveRegex:
		answer(o, r, (*Machine).resolveRegex, ignore)
	case Assigned:
		answer(o, r, (*Machine).assigned, ignore)
	case ConsumerDescribe:
		answer(o, r, (*Machine).consumerDescribe, refuseConsumerDescribe)
	case Join:
		park(o, r, (*Machine).join, refuseJoin)
	case Sync:
		park(o, r, (*Machine).sync, refuseSync)
	case Leave:
		answer(o, r, (*Machine).leave, refuseLeave)
	case DeleteOffsets:
		answer(o, r, (*Machine).deleteOffsets, refuseDeleteOffsets)
	case setaside.Remove:
		answer(o, r, (*Machine).removeTopicOffsets, refuseSetAside)
	case setaside.PutBack:
		answer(o, r, (*Machine).putBack, refuseSetAside)
	case setaside.Expire:
		answer(o, r, (*Machine).expireSetAside, refuseSetAside)
	case GuardedCommit:
		answer(o, r, (*Machine).guardedCommit, refuseGuardedCommit)
	case membercheck.Guard:
		answer(o, r, (*Machine).setGuard, ignore)
	case ReadRefusals:
		answer(o, r, (*Machine).readRefusals, refuseReadRefusals)
	case EndRefusals:
		answer(o, r, (*Machine).endRefusals, refuseEndRefusals)
	case SetOffsets:
		answer(o, r, (*Machine).setOffsets, refuseSetOffsets)
	case Describe:
		answer(o, r, (*Machine).describeForClient, refuseDescribe)
	case Observe:
		answer(o, r, (*Machine).observe, refuseObserve)
	case Delete:
		answer(o, r, (*Machine).delete, refuseDelete)
	case Take:
		answer(o, r, (*Machine).take, refuseTake)
	case Drain:
		answer(o, r, (*Machine).drain, refuseDrain)
	case Discard:
		answer(o, r, (*Machine).discard, ignore)
	default: // see TestEveryRequestIsDispatched
		panic(fmt.Sprintf("group %q: unknown request %T", o.e.id, req))
	}
}

// answer replies in the same step. The compiler checks that handle and refuse return the same type.
func answer[Req, Resp any](o *operation, r Req, handle func(*Machine, *entry, Req, *output) Resp, refuse func(Req, int16) Resp) {
	if o.refusal != none {
		o.out.Reply(o.token, refuse(r, o.refusal))
		return
	}
	o.out.Reply(o.token, handle(o.m, o.e, r, o.out))
}

// park is like answer, but handle gets the token and may reply in a later step.
func park[Req, Resp any](o *operation, r Req, handle func(*Machine, machine.Token, *entry, Req, *output), refuse func(Req, int16) Resp) {
	if o.refusal != none {
		o.out.Reply(o.token, refuse(r, o.refusal))
		return
	}
	handle(o.m, o.token, o.e, r, o.out)
}
