package plans

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/text/suggest"
	"github.com/kcoord/kcoord/internal/text/table"
)

// restoreFacts are the inputs of a plan.
type restoreFacts struct {
	Events    []history.Event // classified by restore.Judge, unless the plan is for a time or reverses a group's deletion
	Committed []cluster.Offset
	IsOff     bool // kcoord records no history now
	Warnings  []string
	// IsWatching means that the history covers the groups of the broker.
	IsWatching bool
	isRecorded bool              // the history currently records this group's changes
	setbacks   []history.Setback // the times during which the clock may have been behind
	// StreamsTopics has the internal topics whose names begin with the group's id.
	StreamsTopics map[string]history.StreamsTopic
	TopicsSince   int64 // when this node began to record StreamsTopics, in Unix milliseconds; 0: not yet
	// Topics describes the named topics, and leaves out those that do not exist.
	Topics func(names []string) (map[string]restoreTopic, error)
	// startAdvice warns that kcoord's latest restart may hide a reset: see Planner.startAdvice. It may be nil.
	startAdvice func(after time.Time) string
}

// restorePlanner makes the plan of one group. It chooses the offsets to restore (the targets) from the history, and collects the
// risks. It then checks these offsets against the broker's current topics, and adjusts them if necessary.
type restorePlanner struct {
	restoreFacts
	group   string
	moment  Moment
	wanted  inspect.Selection // empty: all
	current map[entity.TopicPartition]*cluster.Offset
	topics  map[string]restoreTopic // known once the targets are chosen
	clock   restore.Clock
	result  *RestorePlan

	risks       []risk
	isForced    bool
	isOneOfMany bool // see Restore.isOneOfMany
}

func planFromEvents(req *Restore, f restoreFacts) (*RestorePlan, error) {
	p := &restorePlanner{restoreFacts: f, group: req.Group, wanted: req.Partitions, isForced: req.Force, current: map[entity.TopicPartition]*cluster.Offset{}}
	p.moment, p.isOneOfMany = req.Moment, req.isOneOfMany
	p.clock.Now = latestValidTime()
	p.clock.Add(f.Events)
	p.result = &RestorePlan{Plan: Plan{Group: p.group}, Warnings: f.Warnings}
	offsets := map[entity.TopicPartition]int64{}
	for _, o := range f.Committed {
		tp := entity.PartitionOf(o.Topic, o.Partition)
		p.current[tp], offsets[tp] = &o, o.Offset
	}
	err := p.checkWanted()
	if err != nil {
		return nil, err
	}
	var r restore.Result
	switch req.Moment {
	case BeforeLatestChange:
		r = restore.Undo(inspect.SelectPartitions(f.Events, p.wanted), offsets)
		err = p.undo(r, "reset, rewind, jump, deletion or expiry to undo", "choose one with --event TIME")
	case BeforeChange:
		r = restore.UndoAt(inspect.SelectPartitions(f.Events, p.wanted), req.Time, offsets)
		err = p.undo(r, "change of offsets at exactly "+inspect.FormatEventTime(req.Time), "give its exact time, or choose its partitions with --topic")
	case beforeChosen:
		r, err = p.undoChosen(req.chosen, offsets)
	case AtTime:
		r, err = p.at(req.earlier(req.Time), offsets)
	case BeforeDeletion:
		r, err = p.deleted(offsets)
	default:
		err = status.Error(codes.InvalidArgument, "the plan has no target: set undo, undo_event_ms, at_ms or deleted")
	}
	if err != nil {
		return nil, err
	}
	if req.Moment == BeforeLatestChange || req.Moment == BeforeDeletion {
		p.checkIsLatest(&r.Reverses)
	}
	if r.Reverses.Kind != 0 {
		p.result.Reverses = r.Reverses
		p.warnIfInGap(r.Reverses.At)
		p.warnOf(restore.Missing(inspect.SelectPartitions(f.Events, p.wanted), r, offsets),
			"the plan leaves out %s, whose offsets were removed at another time: consumers will start there where auto.offset.reset says")
	}
	if f.IsOff {
		p.warn("history.enable is false, so the history lacks later changes, and this change cannot be undone from it")
	}
	if err := p.checkStreamsState(r.Targets); err != nil {
		return nil, err
	}
	if err := p.fitToTopics(r, req.Moment == AtTime); err != nil {
		return p.result, err
	}
	if n := repeatedRecords(p.result.Plan.Changes, r.Reverses.Changes); n > 0 {
		p.warn("the group has committed up to %s since the change, and consumers will read them again", table.Count(n, "record"))
	}
	return p.result, nil
}

// repeatedRecords counts the records that consumers would read a second time after an undo. These are the records that they have
// consumed since the change that the undo reverses. Records that this change skipped were never read, so they do not count. The
// count includes transaction markers and compacted records.
func repeatedRecords(planned []Change, reversed []history.Change) (n int64) {
	after := map[entity.TopicPartition]int64{}
	for _, c := range reversed {
		after[entity.PartitionOf(c.Topic, c.Partition)] = c.After.Offset
	}
	for _, c := range planned {
		resumed, isReversed := after[entity.PartitionOf(c.Topic, c.Partition)]
		if !isReversed || c.Current == nil || c.New == nil {
			continue
		}
		from := *c.New
		if resumed <= *c.Current { // false if the group has moved back since the reversed change
			from = max(from, resumed)
		}
		n += max(*c.Current-from, 0)
	}
	return n
}

// warnIfInGap warns if the broker compacted away the commits just before the time at, so that kcoord never read them. The plan
// then restores older offsets: the last ones that kcoord read before those commits.
func (p *restorePlanner) warnIfInGap(at time.Time) {
	isAround := func(e history.Event) bool {
		return e.Origin() == history.Compaction && e.Since.Before(at) && !e.At.Before(at)
	}
	if i := slices.IndexFunc(p.Events, isAround); i >= 0 {
		p.warn("the broker has compacted the commits before the change, so the plan has the offsets of %s, and consumers may read records again",
			inspect.FormatEventTime(p.Events[i].Since))
	}
}

// checkWanted refuses a request for a topic that the group has never had, or for a partition that does not exist. A plan for only
// the valid partitions would hide the typo. An existing partition without offsets only causes a warning, because a range such as
// orders:0-5 may well include one.
func (p *restorePlanner) checkWanted() error {
	if len(p.wanted) == 0 || len(p.Events) == 0 || p.isOneOfMany {
		return nil
	}
	known := partitionSet{}
	for tp := range p.current {
		known.add(tp.Topic, tp.Number)
	}
	for _, e := range p.Events {
		for _, c := range e.Changes {
			known.add(c.Topic, c.Partition)
		}
	}
	var unknown []entity.TopicPartition
	for _, t := range p.wanted {
		if known[t.Topic] == nil {
			return status.Errorf(codes.NotFound, "neither group %q nor its history has an offset for topic %q%s: check the value of --topic",
				p.group, t.Topic, suggest.Hint(t.Topic, maps.Keys(known)))
		}
		for _, n := range t.Partitions {
			if !known[t.Topic][n] {
				unknown = append(unknown, entity.PartitionOf(t.Topic, n))
			}
		}
	}
	if len(unknown) == 0 {
		return nil
	}
	slices.SortFunc(unknown, entity.TopicPartition.Compare)
	topics, err := p.Topics(topicsOf(unknown))
	if err != nil {
		return err
	}
	for _, tp := range unknown {
		if tp.Number >= topics[tp.Topic].Partitions {
			return status.Errorf(codes.NotFound, "the broker has no partition %s-%d: check the value of --topic", tp.Topic, tp.Number)
		}
	}
	p.warnOf(unknown, "the plan leaves out %s, for which neither the group nor its history has an offset")
	return nil
}

func (p *restorePlanner) isWanted(tp entity.TopicPartition) bool {
	return p.wanted.Has(tp.Topic, tp.Number)
}

func (p *restorePlanner) warn(format string, args ...any) {
	p.result.Warnings = append(p.result.Warnings, fmt.Sprintf(format, args...))
}

// notFound returns the error for a history that lacks something.
func (p *restorePlanner) notFound(format string, args ...any) error {
	message := fmt.Sprintf("the history of group %q has no ", p.group) + fmt.Sprintf(format, args...)
	if len(p.wanted) > 0 {
		message = "for the selected partitions, " + message
	}
	if p.IsOff {
		return status.Error(codes.NotFound, message+": history.enable is false")
	}
	return status.Errorf(codes.NotFound, "%s: see `%s`", message, shell.Command("kcoord offsets history %s", p.group))
}

// undo turns r, the result of searching the history for a change to reverse, into an error or into warnings for the plan. If the
// history has no such change, the error contains the text in the argument missing. If it has several, the error contains the
// argument advice, which says how to choose one.
func (p *restorePlanner) undo(r restore.Result, missing, advice string) error {
	var addition string
	if ofStart := p.adviceAfter(r); ofStart != "" {
		p.warn("%s", ofStart)
		addition = "; " + ofStart
	}
	switch {
	case r.Candidates != nil:
		return &UnclearError{Candidates: r.Candidates, group: p.group, advice: advice, addition: addition}
	case r.Reverses.Kind == 0:
		return status.Error(codes.NotFound, status.Convert(p.notFound("%s", missing)).Message()+addition)
	case len(r.Targets) == 0:
		return status.Errorf(codes.FailedPrecondition, "the consumers of group %q have gone on since the change at %s, so nothing is left to undo: to go back, use `%s`%s",
			p.group, inspect.FormatEventTime(r.Reverses.At), shell.Command("kcoord offsets restore %s --at TIME", p.group), addition)
	case r.Reverses.Origin() == history.Undone:
		p.warn("the latest change is itself an undo, so this plan brings the original change back: to go further back, use `%s`",
			shell.Command("kcoord offsets restore %s --at TIME", p.group))
	case r.Reverses.Kind == history.Jump && r.Reverses.Doubt != history.Certain:
		p.warn("kcoord cannot tell whether the consumers have skipped these records or read them")
	}
	hasFollowed := func(kind history.Kind) bool {
		return slices.ContainsFunc(p.Events, func(e history.Event) bool { return e.Kind == kind && e.At.After(r.Reverses.At) })
	}
	if hasFollowed(history.Gap) && !p.IsOff {
		p.warn("the history has a gap since the change, so it may lack later changes")
	}
	if !p.IsWatching && r.Reverses.Source == history.Coordinated && (hasFollowed(history.Taken) || hasFollowed(history.GivenBack)) {
		p.warn("the broker has owned the group since the change, so the history may lack later changes")
	}
	if hasFollowed(history.Restored) {
		p.warn("kcoord was restored since the change, so the history may lack later changes")
	}
	if r.Nearby.Kind != 0 {
		p.warn("the plan does not reverse the %s of other partitions shortly before: for that, run `%s`", r.Nearby.Kind.Name(),
			shell.Command("kcoord offsets undo %s --event "+inspect.FormatEventTime(r.Nearby.At), p.group))
	}
	if committed := slices.DeleteFunc(r.Continued, func(tp entity.TopicPartition) bool { return p.current[tp] == nil }); len(committed) > 0 {
		p.warn("the group has committed %s since the change, and the plan replaces these offsets", partitionNames(committed))
	}
	p.warnOf(p.withNewMetadata(r.Reverses.Changes), "the group has committed other metadata for %s since the change, and the plan replaces it")
	p.warnOf(r.CaughtUp, "the plan leaves out %s, because the consumers are now ahead of the position before the change")
	p.warnOf(r.Created, "the plan leaves out %s, which had no offset before the change: if its consumers have skipped records, use `kcoord offsets reset --to-earliest`")
	p.result.Plan.Reason = history.Undone.Phrase()
	return nil
}

// adviceAfter returns a warning if kcoord has restarted since the changes in r, and "" otherwise. An offset reset around a
// restart can look like an ordinary commit, so the undo may have missed a later reset.
func (p *restorePlanner) adviceAfter(r restore.Result) string {
	switch {
	case p.startAdvice == nil:
		return ""
	case len(r.Candidates) > 0:
		return p.startAdvice(r.Candidates[len(r.Candidates)-1].At)
	}
	return p.startAdvice(r.Reverses.At)
}

// withNewMetadata compares the given changes with the current offsets. It returns the partitions that still have the offset from
// their change, but now have different metadata.
func (p *restorePlanner) withNewMetadata(changes []history.Change) (found []entity.TopicPartition) {
	for _, c := range changes {
		tp := entity.PartitionOf(c.Topic, c.Partition)
		if now := p.current[tp]; now != nil && now.Offset == c.After.Offset && now.Metadata != c.After.Metadata {
			found = append(found, tp)
		}
	}
	return found
}

func (p *restorePlanner) deleted(offsets map[entity.TopicPartition]int64) (restore.Result, error) {
	r := restore.Deleted(inspect.SelectPartitions(p.Events, p.wanted), offsets)
	switch {
	case r.Reverses.Kind == 0:
		return r, p.notFound("deletion or expiry of the group")
	case len(r.Targets) == 0:
		return r, p.notFound("offsets from before its end")
	case r.Continued != nil:
		p.warn("the group exists again, and the plan replaces its new offsets of %s", partitionNames(r.Continued))
	}
	p.result.Plan.Reason = history.GroupRestored.Phrase()
	return r, nil
}

func (p *restorePlanner) at(at time.Time, offsets map[entity.TopicPartition]int64) (restore.Result, error) {
	p.Events = p.clock.Timeline(p.Events)
	r := restore.At(p.Events, at, offsets)
	isUnwanted := func(tp entity.TopicPartition) bool { return !p.wanted.Has(tp.Topic, tp.Number) }
	maps.DeleteFunc(r.Targets, func(tp entity.TopicPartition, _ restore.Target) bool { return isUnwanted(tp) })
	unknown := slices.DeleteFunc(r.Unknown, isUnwanted)
	hole, isInHole := p.holeAt(at)
	if !isInHole {
		hole, isInHole = p.disorderAt(at, r.Targets)
	}
	switch now := time.Now(); {
	case at.After(now.Add(maxClockSkew)):
		return r, status.Errorf(codes.InvalidArgument, "%s is in the future: it is %s now, and times without a zone are in UTC", inspect.FormatEventTime(at), inspect.FormatEventTime(now))
	case p.isOneOfMany && len(r.Targets) == 0 && len(unknown) == 0 && !isInHole:
		return r, errUnconcerned
	case p.isOneOfMany && !isInHole && restore.IsNewer(p.Events, at):
		return r, errNewer
	case isInHole && len(r.Targets) == 0: // an error, not a risk: there are no offsets to restore, so --force could not help
		return r, status.Error(codes.FailedPrecondition, hole.String())
	case isInHole:
		p.risks = append(p.risks, hole)
	case len(r.Targets) == 0 && len(p.Events) > 0 && !p.Events[0].At.Before(at):
		return r, p.notFound("offsets from before %s, because it begins at %s", inspect.FormatEventTime(at), inspect.FormatEventTime(p.Events[0].At))
	case len(r.Targets) == 0:
		return r, p.notFound("offsets for %s", inspect.FormatEventTime(at))
	}
	if len(unknown) > 0 { // the consumers of these partitions would skip records
		p.risks = append(p.risks, risk{
			cause:  fmt.Sprintf("kcoord does not know the offsets of group %q for %s at %s", p.group, partitionNames(unknown), inspect.FormatEventTime(at)),
			advice: "name the other partitions with --topic, or " + byRecordTime,
		})
	}
	p.warnOf(p.withUnknownMetadata(r.Targets, at), "the history lacks the metadata of %s at that time: the plan has none, or that of another commit of the same offset")
	if restore.WasUnwatched(p.Events, at) {
		p.warn("the broker owned the group at that time, so the plan has the offsets from before the move")
	}
	p.result.Plan.Reason = history.RestoreReason(at)
	return r, nil
}

// withUnknownMetadata returns the partitions whose offset metadata at the given time is uncertain, so that the plan may restore
// different metadata. It considers only partitions in which the application uses offset metadata.
func (p *restorePlanner) withUnknownMetadata(targets map[entity.TopicPartition]restore.Target, at time.Time) (found []entity.TopicPartition) {
	used := partitionSet{}
	for _, e := range p.Events {
		for _, c := range e.Changes {
			if c.Before.Metadata != "" || c.After.Metadata != "" {
				used.add(c.Topic, c.Partition)
			}
		}
	}
	for tp, t := range targets {
		usesMetadata := used[tp.Topic][tp.Number] || (p.current[tp] != nil && p.current[tp].Metadata != "")
		if usesMetadata && (t.IsSample || t.Committed.After(at)) {
			found = append(found, tp)
		}
	}
	slices.SortFunc(found, entity.TopicPartition.Compare)
	return found
}

func (p *restorePlanner) warnOf(partitions []entity.TopicPartition, format string) {
	if partitions != nil {
		p.warn(format, partitionNames(partitions))
	}
}

// topicsOf returns the topics of sorted partitions.
func topicsOf(partitions []entity.TopicPartition) (topics []string) {
	for _, p := range partitions {
		topics = append(topics, p.Topic)
	}
	return slices.Compact(topics)
}

// partitionNames names the first partitions, and says how many more there are.
func partitionNames(partitions []entity.TopicPartition) string {
	return table.List(partitions, len(partitions), 5, entity.TopicPartition.String)
}

// partitionSet contains partitions by topic.
type partitionSet map[string]map[int32]bool

func (s partitionSet) add(topic string, partition int32) {
	if s[topic] == nil {
		s[topic] = map[int32]bool{}
	}
	s[topic][partition] = true
}
