package kafka

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
)

func TestHeartbeatWhileLoading(t *testing.T) {
	for err, want := range map[error]int16{
		coordinator.ErrLoading:        0,
		coordinator.ErrNotCoordinator: kerr.NotCoordinator.Code,
		errors.New("a bug"):           kerr.UnknownServerError.Code,
	} {
		s := newTestServer(t, always(nil, err))
		req := kmsg.NewPtrHeartbeatRequest()
		req.Group, req.MemberID, req.Generation, req.InstanceID = "g", "m", 4, ptr("i")
		for v := int16(0); v <= 4; v++ {
			if got := do[*kmsg.HeartbeatResponse](s.client(), v, req); got.ErrorCode != want {
				t.Errorf("v%d: %v is %d", v, err, got.ErrorCode)
			}
			asked := s.coordinator.last().(group.Heartbeat)
			if asked.Group != "g" || asked.MemberID != "m" || asked.Generation != 4 || (asked.InstanceID != nil) != (v >= 3) {
				t.Errorf("v%d: asked %+v", v, asked)
			}
		}
	}
}

// TestNegativeLengthsAreNull sends a client id and an instance id of length -2. As in Kafka, they are null.
func TestNegativeLengthsAreNull(t *testing.T) {
	s := newTestServer(t, replyOK)
	req := heartbeatOf("g")
	req.Version = 3
	b := frame(1, req)
	at := bytes.Index(b, []byte("\x00\x06tester"))
	b = slices.Concat(b[:at], []byte{0xff, 0xfe}, b[at+8:])
	copy(b[len(b)-2:], "\xff\xfe")
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	c := s.client()
	if _, err := c.nc.Write(b); err != nil {
		t.Fatal(err)
	}
	if got := recv[*kmsg.HeartbeatResponse](c, 1, req); got.ErrorCode != 0 || s.coordinator.last().(group.Heartbeat).InstanceID != nil {
		t.Errorf("%+v to %+v", got, s.coordinator.last())
	}
}
