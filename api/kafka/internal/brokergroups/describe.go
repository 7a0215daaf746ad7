package brokergroups

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// described is one group in a response.
type described struct {
	group string
	status
}

// describe forwards a request that reads several groups. If the broker cannot be asked, the connection closes, as for
// other forwarded requests.
func describe[R kmsg.Response](k *call.Call, req kmsg.Request, groupsOf func(R) []described, missing func(group string) failure) error {
	resp, err := k.ForwardAsIs(req)
	if err != nil {
		return err
	}
	astray := slices.DeleteFunc(groupsOf(resp.(R)), func(g described) bool { return !g.lacksCoordinator() })
	questions := make([]call.Question, len(astray))
	for i, g := range astray {
		questions[i] = call.OfGroup(g.group, "")
	}
	for i, answer := range k.Conn.Owners(questions) {
		if g := astray[i]; answer.Owner == ownership.Kcoord {
			g.set(missing(g.group))
		}
	}
	k.CompleteWith(resp)
	return nil
}
