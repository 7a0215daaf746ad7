package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Commands of scripts for the consumer protocol:
//
//	consumer GROUP TOPIC                    like member, but with the consumer protocol
//	heartbeat GROUP MEMBER TOPIC|/REGEX/ N  send heartbeats until the member is told to own N partitions. It never
//	                                        confirms a revocation. With N = -1, the member leaves
//	! heartbeat …                           the heartbeat must get UNSUPPORTED_VERSION

func joinConsumerGroup(ts *testscript.TestScript, _ bool, args []string) {
	startConsumer(ts, args, kgo.ServerSideBalancer())
}

func sendHeartbeats(ts *testscript.TestScript, isUnsupported bool, args []string) {
	c := scriptClient(ts, kgo.ClientID("worker"))
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	req, want := kmsg.NewPtrConsumerGroupHeartbeatRequest(), int(parseNumber(ts, args[3]))
	req.Group, req.MemberID, req.RebalanceTimeoutMillis = args[0], args[1], 300_000
	if regex := strings.Trim(args[2], "/"); regex != args[2] {
		req.SubscribedTopicRegex = &regex
	} else {
		req.SubscribedTopicNames = args[2:3]
	}
	epochKey := fmt.Sprintf("epoch of %q in %p", args[:2], ts)
	ts.Defer(func() { running.Delete(epochKey) })
	if epoch, hasJoined := running.Load(epochKey); hasJoined {
		req.MemberEpoch = epoch.(int32)
	} else {
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	if want < 0 {
		req.MemberEpoch = -1
	}
	for {
		resp, err := req.RequestWith(ctx, c)
		ts.Check(err)
		if isUnsupported != (resp.ErrorCode == kerr.UnsupportedVersion.Code) {
			ts.Fatalf("the heartbeat has got error code %d", resp.ErrorCode)
		} else if isUnsupported {
			return
		}
		ts.Check(kerr.ErrorForCode(resp.ErrorCode))
		running.Store(epochKey, resp.MemberEpoch)
		if want < 0 || resp.Assignment != nil && countPartitions(resp.Assignment) == want {
			return
		}
		req.MemberEpoch, req.Topics = resp.MemberEpoch, nil
	}
}

func countPartitions(a *kmsg.ConsumerGroupHeartbeatResponseAssignment) (n int) {
	for _, t := range a.Topics {
		n += len(t.Partitions)
	}
	return n
}
