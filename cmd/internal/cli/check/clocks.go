package check

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/internal/wait"
)

const (
	// maxSkew is the largest difference between clocks that gets no warning.
	maxSkew = 5 * time.Second
	// commitPatience is how long the check of the clocks waits for any group to commit offsets.
	commitPatience = 2 * time.Second
)

// brokerClocks compares this machine's clock with the timestamps in __consumer_offsets. No request returns a broker's clock.
func (c *checker) brokerClocks(ctx context.Context) {
	const effect = "The history has the brokers' times, so a restore to a time may choose the wrong offsets. Synchronize the clocks."
	switch ahead, isBehind, err := c.compareClocks(ctx); {
	case err != nil:
		c.add(OK, "The clock shows %s. The brokers' clocks were not compared with it. %s", time.Now().UTC().Format(time.RFC3339), whyNotCompared(err))
	case ahead > 0:
		c.add(Warn, "A broker's clock is at least %s ahead of this machine's, or it was earlier. %s", ahead.Truncate(time.Second), effect)
	case isBehind:
		c.add(Warn, "A broker's clock is more than %s behind this machine's. %s", maxSkew, effect)
	default:
		c.add(OK, "The times of the latest commits agree with this machine's clock.")
	}
}

var errNoCommit = errors.New("no group has committed")

// whyNotCompared explains an error of compareClocks.
func whyNotCompared(err error) string {
	switch {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return "To compare them, this check needs Describe on " + offsetsTopic + "."
	case errors.Is(err, errNoCommit), errors.Is(err, kerr.UnknownTopicOrPartition):
		return "No group has committed during this check. To compare them, run it again while a group commits."
	}
	return "The broker did not list the offsets of " + offsetsTopic + ": " + ShortError(err) + "."
}

// compareClocks first looks for a record with a timestamp in the future, which shows that a broker's clock is ahead. Then it
// waits for a new record. If that record has an old timestamp, a broker's clock is behind.
func (c *checker) compareClocks(ctx context.Context) (ahead time.Duration, isBehind bool, _ error) {
	began := time.Now()
	before, err := listed(c.admin.ListEndOffsets(ctx, offsetsTopic))
	if err != nil {
		return 0, false, err
	}
	future, err := listed(c.admin.ListOffsetsAfterMilli(ctx, time.Now().Add(maxSkew).UnixMilli(), offsetsTopic))
	for _, o := range future {
		if by := time.Until(time.UnixMilli(o.Timestamp)); by >= maxSkew {
			ahead = max(ahead, by)
		}
	}
	if err != nil || ahead > 0 {
		return ahead, false, err
	}
	for deadline := time.Now().Add(commitPatience); time.Now().Before(deadline) && wait.Sleep(ctx, commitPatience/10) == nil; {
		ends, endsErr := listed(c.admin.ListEndOffsets(ctx, offsetsTopic))
		recent, err := listed(c.admin.ListOffsetsAfterMilli(ctx, began.Add(-maxSkew).UnixMilli(), offsetsTopic))
		if err = cmp.Or(endsErr, err); err != nil {
			return 0, false, err
		}
		hasGrown := false
		for p, end := range ends {
			if end.Offset > before[p].Offset {
				hasGrown, isBehind = true, isBehind || recent[p].Timestamp <= 0
			}
		}
		if hasGrown {
			return 0, isBehind, nil
		}
	}
	return 0, false, errNoCommit
}

// listed returns the partitions of __consumer_offsets.
func listed(all kadm.ListedOffsets, err error) (map[int32]kadm.ListedOffset, error) {
	return all[offsetsTopic], cmp.Or(err, all.Error())
}
