package controller

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"testing"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/storage/quorum"
)

// fakeReplica returns the same error for all requests. test/clients/conform tests the port with real replicas.
type fakeReplica struct {
	status quorum.Status
	err    error
}

func (*fakeReplica) ServeConn(c net.Conn)    { _, _ = io.Copy(c, c) }
func (f *fakeReplica) Status() quorum.Status { return f.status }
func (f *fakeReplica) Describe(context.Context) (quorum.Description, error) {
	return quorum.Description{}, f.err
}
func (f *fakeReplica) AddVoter(context.Context, quorum.Member, bool) error { return f.err }
func (f *fakeReplica) RemoveVoter(context.Context, int32, [16]byte) error  { return f.err }
func (f *fakeReplica) UpdateVoter(context.Context, int64, quorum.Member, quorum.Range) error {
	return f.err
}

func encode(req kmsg.Request) []byte { return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1) }

func newSession(r Replica) *session {
	return &session{clusterID: "cluster", replica: r, log: zerolog.Nop(), hasAllRights: true}
}

// ask reads the response to a request into resp, in the version that resp has.
func ask[R kmsg.Response](t *testing.T, r Replica, req kmsg.Request, resp R) R {
	frame, err := newSession(r).respond(t.Context(), encode(req)[4:])
	check(t, err)
	frame = frame[8:]
	if resp.IsFlexible() {
		frame = frame[1:]
	}
	check(t, resp.ReadFrom(frame))
	return resp
}

func TestErrorCodes(t *testing.T) {
	for err, want := range map[error]int16{
		quorum.ErrNotLeader: 6, quorum.ErrTimedOut: 7, quorum.ErrShuttingDown: 8, quorum.ErrStatic: 35, quorum.ErrInvalid: 42,
		quorum.ErrFencedTerm: 74, quorum.ErrUnknownTerm: 75, quorum.ErrDuplicateVoter: 126, quorum.ErrVoterNotFound: 127, io.EOF: -1,
	} {
		r := &fakeReplica{err: fmt.Errorf("%w: details", err)}
		for cluster, want := range map[*string]int16{nil: want, new("cluster"): want, new("another"): 104} {
			add := ask(t, r, &kmsg.AddRaftVoterRequest{ClusterID: cluster}, &kmsg.AddRaftVoterResponse{})
			remove := ask(t, r, &kmsg.RemoveRaftVoterRequest{ClusterID: cluster}, &kmsg.RemoveRaftVoterResponse{})
			update := ask(t, r, &kmsg.UpdateRaftVoterRequest{ClusterID: cluster}, &kmsg.UpdateRaftVoterResponse{})
			if add.ErrorCode != want || remove.ErrorCode != want || update.ErrorCode != want || (add.ErrorMessage == nil) != (want == 6) {
				t.Errorf("%v: want code %d, got %+v, %+v and %+v", err, want, add, remove, update)
			}
		}
	}
}

func TestNewerApiVersionsFallsBack(t *testing.T) {
	resp := ask(t, &fakeReplica{}, &kmsg.ApiVersionsRequest{Version: 5}, &kmsg.ApiVersionsResponse{})
	if resp.ErrorCode != 35 || len(resp.ApiKeys) != 1 || resp.ApiKeys[0].MaxVersion != 4 {
		t.Errorf("got %+v", resp)
	}
}

func TestControllerDuringAnElection(t *testing.T) {
	node := func(id int32, port uint16) quorum.Member {
		return quorum.Member{Node: id, Endpoints: []quorum.Endpoint{{Name: ListenerName, Port: port}}}
	}
	// Node 2 has a new disk and a new port.
	r := &fakeReplica{status: quorum.Status{Self: node(2, 22), Leader: quorum.Member{Node: -1}, Voters: []quorum.Member{node(1, 1), node(2, 2)}}}
	resp := ask(t, r, &kmsg.DescribeClusterRequest{Version: 1, EndpointType: controllerEndpoints}, &kmsg.DescribeClusterResponse{Version: 1})
	if resp.ControllerID != 2 || len(resp.Brokers) != 2 || resp.Brokers[0].Port != 22 {
		t.Errorf("got %+v", resp)
	}
}

// FuzzRespond checks that no request causes a panic.
func FuzzRespond(f *testing.F) {
	for _, api := range apis {
		req := kmsg.RequestForKey(api.ApiKey)
		req.SetVersion(api.MaxVersion)
		f.Add(encode(req)[4:])
	}
	f.Fuzz(func(t *testing.T, frame []byte) { _, _ = newSession(&fakeReplica{}).respond(t.Context(), frame) })
}

// TestServedRequestsHaveLayouts checks that wire can validate all requests that the port serves.
func TestServedRequestsHaveLayouts(t *testing.T) {
	for _, api := range slices.Concat(apis, saslAPIs) {
		req := kmsg.RequestForKey(api.ApiKey)
		for v := range api.MaxVersion + 1 {
			req.SetVersion(v)
			if _, ok := wire.Validate(api.ApiKey, v, req.IsFlexible(), req.AppendTo(nil)); !ok {
				t.Errorf("%s v%d is refused: add its fields to wire/layout.go", kmsg.NameForKey(api.ApiKey), v)
			}
		}
	}
}
