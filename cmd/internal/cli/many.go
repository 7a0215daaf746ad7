package cli

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// NewCommand describes one run of a command that changes several groups. The result has a new random id and the number of groups.
// The command sends it with each of its calls.
func NewCommand(groups int) *adminpb.Command {
	return &adminpb.Command{Id: 1 + rand.Int64N(math.MaxInt64), Groups: int32(groups)}
}

type groupRequest interface {
	proto.Message
	GetGroup() string
}

// ChangeEach calls change for each item, and shows the progress. It continues if one item fails, but stops after an interrupt or
// if kcoord no longer answers. It passes each outcome to the function use, and returns an error if it has not tried all items.
func ChangeEach[Item groupRequest](ctx context.Context, step string, items []Item, change func(context.Context, Item) (mirrorProblem string, _ error), use func(Item, error)) error {
	const mostUnavailable = 100 // stop after this many Unavailable errors in a row, because each call may have waited for a broker
	type outcome struct {
		mirrorProblem string
		err           error
	}
	defer warnAtInterrupt(ctx, "waiting for the changes in flight: a second interrupt leaves their outcomes unknown")()
	var warnings GroupWarnings
	defer warnings.Print()
	progress, unavailable := NewProgress(), 0
	defer progress.Clear()
	progress.Begin(step, int64(len(items)))
	return eachPlan(items, func(item Item) (outcome, error) {
		if ctx.Err() != nil {
			return outcome{}, errors.New("the command was interrupted")
		}
		mirrorProblem, err := change(context.WithoutCancel(ctx), item)
		return outcome{mirrorProblem, err}, nil
	}, func(item Item, o outcome, notSent error) error {
		if notSent != nil {
			return notSent
		}
		progress.Add(1)
		warnings.Add(item.GetGroup(), mirrorWarning(item.GetGroup(), o.mirrorProblem)...)
		use(item, o.err)
		unavailable++
		if status.Code(o.err) != codes.Unavailable {
			unavailable = 0
		}
		if unavailable >= mostUnavailable || status.Code(o.err) == codes.DeadlineExceeded {
			return o.err
		}
		return nil
	})
}

// JoinMany is like JoinErrors, for a list with one error per group. If there are many errors, it shows their number and only the
// first error. The argument summary is the text after the number, such as "cannot be deleted" in "12 groups cannot be deleted".
func JoinMany(errs []error, summary string) error {
	const mostJoined = 3
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	if len(errs) <= mostJoined {
		return JoinErrors(errs)
	}
	return rewordedError{errors.Join(errs...), fmt.Sprintf("%d groups %s, the first one for this reason: %v", len(errs), summary, errs[0])}
}
