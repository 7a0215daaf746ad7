package lags

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	// A round of sampling lasts at least minLogInterval, and at least pausePerLog times the number of partitions. That limits the
	// load on the brokers.
	minLogInterval = time.Second
	pausePerLog    = time.Millisecond
	// maxLogInterval limits the time between two requests for the partitions' offset ranges, even if samples are stored less
	// often. With very many partitions, pausePerLog overrides this limit. The extra requests detect lost records: kcoord can be
	// certain of a loss only if it saw the log's start offset beforehand.
	maxLogInterval = time.Minute
	// After a slow scan of all groups, the sampler waits scanRest times as long as the scan took before it scans again.
	scanRest = 200
	// maxIdleTopics is how many topics with unchanged offsets get a sample in one round. The next round continues with the
	// remaining topics.
	maxIdleTopics = 100
	// The samples of topicsPerStep topics are written together. The sampler pauses for topicsPause between two such writes.
	topicsPerStep = 100
	topicsPause   = 400 * time.Millisecond
)

// logSampler stores the start and end offsets of the topics for which groups have committed offsets. It belongs to one node.
type logSampler struct {
	node       *coordinator.Node
	logs       *Logs
	topics     map[string]*sampledTopic
	nextScan   time.Time // when findTopics is due
	nextSample time.Time // when samples are stored again; earlier rounds only note the starts of the logs
}

// sampledTopic is a topic whose offset ranges the logSampler stores. The topic counts as idle while its ranges do not change.
type sampledTopic struct {
	latest   history.LogSample // the latest sample that was taken, whether or not it was stored
	storedAt int64             // the time of the latest stored sample
}

// SampleLogs adds the start and end offsets of partitions to the history, and passes the start offsets to the accident tracker.
// It runs until the context ends.
func (s *Service) SampleLogs(ctx context.Context) {
	var sampler logSampler
	for pause := minLogInterval; wait.Sleep(ctx, pause) == nil; {
		pause = minLogInterval
		node := s.Inspector.Node()
		if node == nil || !node.HasHistory() {
			continue
		}
		if sampler.node != node {
			sampler = logSampler{node: node, logs: s.Logs}
		}
		began, partitions := time.Now(), 0
		_ = panics.Catch(func() { partitions = sampler.round(ctx, began) }) // after a panic, the next round tries again
		if len(sampler.topics) == 0 {                                       // the watcher may still be loading its groups, so try again soon
			continue
		}
		interval := min(node.SampleSpacing(0), maxLogInterval)
		interval = max(interval, time.Duration(partitions)*pausePerLog)
		pause = max(interval-time.Since(began), minLogInterval)
	}
}

// round asks the brokers once for the offset ranges of all sampled topics, and returns the number of their partitions. It logs no
// failure, because the lag chart itself reports missing end offsets.
func (s *logSampler) round(ctx context.Context, began time.Time) (partitions int) {
	if !began.Before(s.nextScan) {
		s.findTopics()
	}
	if len(s.topics) == 0 {
		return 0
	}
	names := slices.SortedFunc(maps.Keys(s.topics), func(a, b string) int { return cmp.Compare(s.topics[a].storedAt, s.topics[b].storedAt) })
	at := time.Now().UnixMilli()
	logs, err := s.logs.Ranges(ctx, names)
	s.logs.Accidents.RememberStarts(logs)
	if err == nil {
		s.logs.Accidents.ForgetOtherStarts(logs)
	}
	if !began.Before(s.nextSample) {
		s.nextSample = began.Add(s.node.SampleSpacing(0))
		s.store(ctx, s.dueSamples(names, at, logs))
	}
	for _, topic := range logs {
		partitions += len(topic)
	}
	return partitions
}

// dueSamples takes a new sample of the offset ranges of each topic in names, and returns the samples that must be stored. A topic
// is idle if its ranges have not changed. Only the first maxIdleTopics idle topics get a sample in the result.
func (s *logSampler) dueSamples(names []string, at int64, logs lag.Ranges) map[string][]history.LogSample {
	due, idle := map[string][]history.LogSample{}, 0
	for _, name := range names {
		if len(logs[name]) == 0 {
			continue
		}
		t, next := s.topics[name], logSampleOf(at, logs[name])
		isIdle := next.TopicID == t.latest.TopicID && slices.Equal(next.Ends, t.latest.Ends) && slices.Equal(next.Starts, t.latest.Starts)
		switch {
		case !isIdle && t.latest.At > t.storedAt: // also store the previous sample, which shows how long the topic was idle
			due[name] = []history.LogSample{t.latest, next}
		case !isIdle:
			due[name] = []history.LogSample{next}
		case idle < maxIdleTopics:
			due[name] = []history.LogSample{next}
			idle++
		}
		t.latest = next
	}
	return due
}

func (s *logSampler) store(ctx context.Context, due map[string][]history.LogSample) {
	for names := range slices.Chunk(slices.Collect(maps.Keys(due)), topicsPerStep) {
		step := map[string][]history.LogSample{}
		for _, name := range names {
			step[name] = due[name]
		}
		if s.node.AddLogSamples(ctx, step) != nil {
			return
		}
		for _, name := range names {
			s.topics[name].storedAt = s.topics[name].latest.At
		}
		if len(names) == topicsPerStep && wait.Sleep(ctx, topicsPause) != nil {
			return
		}
	}
}

// findTopics scans all groups for the topics in which they have offsets. If the scan is incomplete, it also keeps all topics that
// it knew before.
func (s *logSampler) findTopics() {
	began, source := time.Now(), Source(s.node, s.logs)
	found, isComplete := map[string]*sampledTopic{}, true
	for shard := range source.Shards() {
		err := source.Scan(shard, func(g lag.Scanned) {
			for _, o := range g.Offsets {
				if found[o.Topic] == nil {
					found[o.Topic] = cmp.Or(s.topics[o.Topic], &sampledTopic{})
				}
			}
		})
		if errors.Is(err, coordinator.ErrNotCoordinator) { // another node leads now, so that node samples the logs
			s.topics = nil
			return
		}
		isComplete = isComplete && err == nil
	}
	if !isComplete {
		maps.Copy(found, s.topics)
	}
	s.topics, s.nextScan = found, began
	const cheap, longestRest = 100 * time.Millisecond, 10 * time.Minute
	if took := time.Since(began); took > cheap {
		s.nextScan = began.Add(min(scanRest*took, longestRest))
	}
}

func logSampleOf(at int64, partitions map[int32]lag.Range) history.LogSample {
	s := history.LogSample{At: at}
	for number, log := range partitions {
		for int(number) >= len(s.Ends) {
			s.Starts, s.Ends = append(s.Starts, history.None), append(s.Ends, history.None)
		}
		s.TopicID, s.Starts[number], s.Ends[number] = log.TopicID, log.Start, log.End
	}
	return s
}
