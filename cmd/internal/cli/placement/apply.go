package placement

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/wait"
)

const (
	pollInterval = time.Second
	// retryTime limits how long the function retry repeats a failing request.
	retryTime = time.Minute
)

// Apply makes the changes, and waits until all partitions are on their new brokers. It regularly calls progress with the number
// of partitions that have arrived.
func (p Plan) Apply(ctx context.Context, cluster kmsg.Requestor, progress func(placed, total int)) error {
	// If min.insync.replicas must be lowered, do that before moving the replicas. If it must be raised, do that afterwards. This
	// way, writes always find enough replicas.
	if err := p.setMinISR(ctx, cluster, func(t Topic) bool { return t.MinISR < t.OldMinISR }); err != nil {
		return err
	}
	// p.assign may lift cordons, because Kafka assigns no replica to a cordoned broker. Cordon the brokers afterwards, even after
	// an error or an interrupt. This need not wait for the reassignments: a cordon does not stop one that Kafka has already
	// accepted.
	assignErr := p.assign(ctx, cluster)
	cordonErr := setCordons(context.WithoutCancel(ctx), cluster, p.Cordon, "*")
	if err := errors.Join(assignErr, cordonErr); err != nil {
		return err
	}
	if err := p.await(ctx, cluster, progress); err != nil {
		return err
	}
	return p.setMinISR(ctx, cluster, func(t Topic) bool { return t.MinISR > t.OldMinISR && !t.IsNew() })
}

func (p Plan) setMinISR(ctx context.Context, cluster kmsg.Requestor, isDue func(Topic) bool) error {
	for _, t := range p.Topics {
		if !isDue(t) {
			continue
		}
		err := retry(ctx, func() error {
			return setConfig(ctx, cluster, kmsg.ConfigResourceTypeTopic, t.Name, MinISRKey, strconv.Itoa(t.MinISR))
		})
		if err != nil {
			return fmt.Errorf("setting %s of %s: %w", MinISRKey, t.Name, err)
		}
	}
	return nil
}

// setCordons sets the cordoned log folders of each broker to dirs. It continues after an error, and returns the first one.
func setCordons(ctx context.Context, cluster kmsg.Requestor, brokers []int32, dirs string) (first error) {
	for _, id := range brokers {
		err := retry(ctx, func() error {
			return setConfig(ctx, cluster, kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(id)), CordonKey, dirs)
		})
		if err != nil && first == nil {
			first = fmt.Errorf("setting %s=%s on broker %d: %w", CordonKey, dirs, id, err)
		}
	}
	return first
}

func (p Plan) assign(ctx context.Context, cluster kmsg.Requestor) error {
	// Lift the cordons by setting an empty value. Deleting the setting would leave a cordon from server.properties in force.
	if err := setCordons(ctx, cluster, p.Uncordon, ""); err != nil {
		return err
	}
	for _, t := range p.Topics {
		if t.toAssign == nil {
			continue
		}
		send := reassign
		if t.IsNew() {
			send = create
		}
		if err := retry(ctx, func() error { return send(ctx, cluster, t) }); err != nil {
			return fmt.Errorf("assigning the replicas of %s: %w", t.Name, err)
		}
	}
	return nil
}

func (p Plan) await(ctx context.Context, cluster kmsg.Requestor, progress func(placed, total int)) error {
	for {
		var placed, total int
		err := retry(ctx, func() (err error) {
			placed, total, err = p.countPlaced(ctx, cluster)
			return err
		})
		if err != nil {
			return err
		}
		progress(placed, total)
		if placed == total {
			return nil
		}
		if wait.Sleep(ctx, pollInterval) != nil {
			return context.Cause(ctx)
		}
	}
}

// countPlaced counts the partitions that have reached their new brokers. It fails if a partition is assigned to other brokers
// than the plan says. A broker with stale metadata can cause that error briefly.
func (p Plan) countPlaced(ctx context.Context, cluster kmsg.Requestor) (placed, total int, err error) {
	for _, t := range p.Topics {
		partitions, err := readPartitions(ctx, cluster, t.Name)
		if err != nil {
			return 0, 0, err
		}
		total += len(t.Moving)
		for _, id := range t.Moving {
			now := partitions[id]
			if !slices.Equal(now.target, t.Replicas[id]) {
				return 0, 0, fmt.Errorf("partition %d of %s is assigned to the brokers %v instead of %v: stop other tools that move partitions", id, t.Name, now.target, t.Replicas[id])
			}
			if !now.isMoving && now.hasLeader {
				placed++
			}
		}
	}
	return placed, total, nil
}

// retry repeats a step until Kafka accepts it, or refuses it for good. It also retries after INVALID_REPLICA_ASSIGNMENT: when a
// broker's cordon is lifted, the controller returns this error until it receives the broker's next heartbeat.
func retry(ctx context.Context, step func() error) error {
	deadline := time.Now().Add(retryTime)
	for {
		err := step()
		code, isRefusal := errors.AsType[*kerr.Error](err)
		isFinal := isRefusal && !code.Retriable && !errors.Is(err, kerr.InvalidReplicaAssignment)
		if err == nil || isFinal || time.Now().After(deadline) {
			return err
		}
		if wait.Sleep(ctx, pollInterval) != nil {
			return context.Cause(ctx)
		}
	}
}
