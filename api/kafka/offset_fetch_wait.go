package kafka

import (
	"cmp"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/internal/offsets"
	"github.com/kcoord/kcoord/api/kafka/wire"
)

// A consumer must repeat its OffsetFetch after COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE and NOT_COORDINATOR. Kafka
// rarely sends these errors to a consumer that has just joined, so several libraries mishandle them:
//
//	librdkafka before 1.6   version 1: mistakes a partition's error for a missing offset, and applies auto.offset.reset
//	aiokafka                version 3: ignores the group's error, and applies auto.offset.reset
//	later librdkafka        reads nothing until its next assignment; from 2.0, it retries after COORDINATOR_LOAD_IN_PROGRESS
//	sarama, kafkajs         give up after a few attempts
//
// The code in this file checks the outcome of each OffsetFetch on the client's own connection, whether a shard, the broker or
// the leader has answered it. While the coordinator loads, kcoord repeats the request itself for a short time. Then it refuses
// the request in a form that the client does not mistake for an answer. Requests for several groups or for all offsets come
// from tools, and stay as they are.

const (
	// maxFetchWait limits how long kcoord repeats an OffsetFetch. It is half of Kafka's default minimum session timeout, because
	// some libraries send no heartbeat while they wait for a response.
	maxFetchWait = 3 * time.Second
	// fetchBackoff is the default retry.backoff.ms of Kafka's clients.
	fetchBackoff = 100 * time.Millisecond
)

// Each constant is the version of OffsetFetch that introduced a feature: an error code for the group, several groups in one
// request, and the member's epoch.
const (
	fetchWithGroupError = 2
	fetchWithGroups     = 8
	fetchWithEpoch      = 9
)

// waitingFetch is an OffsetFetch that kcoord may have to repeat. Its bytes stay at the start of the connection's read buffer
// meanwhile.
type waitingFetch struct {
	*slot
	c                     *directConn
	headerSize, frameSize int
}

// handle is a call.Handler. It blocks until the response is ready, so that it can repeat the OffsetFetch before the connection's
// later requests take effect.
func (f waitingFetch) handle(_ *call.Call, _ []byte) error {
	c, weight, deadline := f.c, f.weight, f.Began.Add(cmp.Or(f.c.srv.o.fetchWait, maxFetchWait))
	var asked []kmsg.OffsetFetchRequestGroup
	for {
		frame, err := c.in.Peek(f.frameSize) // again, because the buffer may have moved
		if err != nil {
			return err
		}
		if err := c.handlerOf(f.API, frame)(&f.Call, frame[f.headerSize:]); err != nil {
			return err
		}
		code := f.coordinatorError(c.AwaitResponse())
		if code != 0 && asked == nil {
			asked = f.askedGroups(frame[f.headerSize:])
		}
		if code == 0 || len(asked) != 1 || len(asked[0].Topics) == 0 {
			return nil
		}
		// Wait only for a coordinator that is loading. After the other errors, the client may have to ask another node.
		if code != kerr.CoordinatorLoadInProgress.Code || !f.backOff(deadline) {
			f.refuse(&asked[0], code, weight)
			return nil
		}
		f.discardReply(weight)
	}
}

// coordinatorError returns the first group's error code if call.IsCoordinatorError is true for it, and otherwise 0. The response
// may be nil.
func (f waitingFetch) coordinatorError(response kmsg.Response) int16 {
	resp, _ := response.(*kmsg.OffsetFetchResponse)
	if relayed, ok := response.(*encodedResponse); ok {
		if resp = (&kmsg.OffsetFetchResponse{Version: f.Version}); wire.DecodeResponse(resp, relayed.bytes) != nil {
			return 0
		}
	}
	switch {
	case resp == nil:
	case f.Version < fetchWithGroupError:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if call.IsCoordinatorError(p.ErrorCode) {
					return p.ErrorCode
				}
			}
		}
	case call.IsCoordinatorError(resp.ErrorCode):
		return resp.ErrorCode
	case len(resp.Groups) > 0 && call.IsCoordinatorError(resp.Groups[0].ErrorCode):
		return resp.Groups[0].ErrorCode
	}
	return 0
}

// askedGroups returns the groups of the request, in the form of the newest version.
func (f waitingFetch) askedGroups(body []byte) []kmsg.OffsetFetchRequestGroup {
	req := &kmsg.OffsetFetchRequest{Version: f.Version}
	if wire.DecodeRequest(req, body) != nil || f.Version >= fetchWithGroups {
		return req.Groups
	}
	g := kmsg.OffsetFetchRequestGroup{Group: req.Group}
	for _, t := range req.Topics {
		g.Topics = append(g.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	return []kmsg.OffsetFetchRequestGroup{g}
}

// backOff pauses, and reports whether to repeat the request. It returns false once another request has arrived, because that may
// be a heartbeat, which must not wait.
func (f waitingFetch) backOff(deadline time.Time) bool {
	if !time.Now().Before(deadline) || f.c.in.HasArrivedAfter(f.frameSize) {
		return false
	}
	select {
	case <-time.After(fetchBackoff):
		return true
	case <-f.c.done:
	case <-f.c.srv.stop:
	}
	return false
}

// discardReply drops the call's response, so that the call can be completed again. The response then no longer counts against the
// connection's limit for requests in flight.
func (f waitingFetch) discardReply(weight int) {
	c := f.c
	c.mu.Lock()
	defer c.mu.Unlock()
	c.weight -= f.weight - weight
	f.ready, f.resp, f.err, f.weight = false, nil, nil, weight
	f.Reset()
	f.Conn, f.Server, f.Began, f.IsRepeated = c, &c.srv.shared, time.Now(), true
}

// refuse handles a response that reports an unavailable coordinator. If the client's library may misread that error, refuse
// changes the response's error codes, or closes the connection without a response.
func (f waitingFetch) refuse(asked *kmsg.OffsetFetchRequestGroup, code int16, weight int) {
	c := f.c
	isLibrdkafka := c.workarounds.ShouldHideFetchError(f.Version)
	switch {
	case isLibrdkafka && code == kerr.CoordinatorLoadInProgress.Code: // stay connected, because closing would also lose the client's heartbeats
		f.resp = offsets.FailedFetch(f.Version, asked, kerr.RequestTimedOut.Code, f.requeueCode())
	case isLibrdkafka, f.Version == 1:
		// Close the connection without a response to this call. The delay lets earlier responses reach the client, and lets the
		// heartbeats behind this request reach their group.
		f.discardReply(weight)
		time.AfterFunc(fetchBackoff, func() { c.close(errFetchAgain) })
	case f.Version < fetchWithGroupError, f.Version >= fetchWithGroups:
	case code == kerr.CoordinatorNotAvailable.Code: // as a partition's error, this code would stop aiokafka's consumer
		f.resp = offsets.FailedFetch(f.Version, asked, code, kerr.NotCoordinator.Code)
	default:
		f.resp = offsets.FailedFetch(f.Version, asked, code, code)
	}
}

// requeueCode returns the partition error that makes librdkafka fetch the offsets again, or 0 if this version has none. The error
// matters if the consumer's assignment has changed since it sent the request. librdkafka then does not repeat the request. It
// asks again only for partitions with STALE_MEMBER_EPOCH, and drops partitions with other errors.
func (f waitingFetch) requeueCode() int16 {
	if f.Version < fetchWithEpoch {
		return 0
	}
	return kerr.StaleMemberEpoch.Code
}
