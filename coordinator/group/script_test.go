package group

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/internal/setaside"
	"github.com/kcoord/kcoord/coordinator/shard/shardtest"
)

// TestScripts runs the scripts in testdata. Their output shows records, replies and the effect of timers. Some comments
// in the scripts name a scenario. These are the scenarios of test/clients/conform.
func TestScripts(t *testing.T) {
	shardtest.RunScripts(t, func(t *testing.T) (func(string), *shardtest.Transcript) {
		s := script{h: newHarness(func(f string, a ...any) { t.Helper(); t.Errorf(f, a...) })}
		s.T = t
		return s.run, &s.h.Transcript
	})
}

type script struct {
	shardtest.Command
	h      *harness
	broker *state.Groups // the records that the command take reads
}

func (s *script) run(line string) {
	s.Parse(line)
	run := commands[s.Name]
	if run == nil {
		s.T.Fatalf("unknown command: %s", line)
	}
	if s.h.Machine == nil && s.Name != "config" {
		s.h.open()
	}
	run(s)
	if s.h.Machine != nil {
		s.h.checkConsumers()
	}
	if s.h.cfg.History {
		s.h.Printf("%s", withoutKafkaRecords(s.h.Take()))
	}
}

func (s *script) group() string { return s.Str("g", "g") }

// who returns the name that the output shows for a request. Scripts set it with as=NAME. The default is the name of the
// member.
func (s *script) who() string { return s.Str("as", s.Str("m", "c")) }

var commands map[string]func(*script)

func init() {
	commands = map[string]func(*script){
		"config": (*script).config, "join": (*script).join, "sync": (*script).sync, "heartbeat": (*script).heartbeat,
		"leave": (*script).leave, "commit": (*script).commit, "fetch": (*script).fetch, "offset-delete": (*script).offsetDelete,
		"describe":    func(s *script) { s.h.do(s.group(), Describe{s.group()}) },
		"delete":      func(s *script) { s.h.do(s.group(), Delete{Group: s.group(), By: s.actor()}) },
		"forget":      (*script).deleteTopics,
		"list":        func(s *script) { s.h.do("list", List{s.List("states"), s.List("types")}) },
		"ids":         func(s *script) { s.h.do("ids", IDs{}) },
		"quarantined": func(s *script) { s.h.do("quarantined", Quarantined{}) },
		"txn-commit":  (*script).txnCommit,
		"commit-txn":  func(s *script) { s.endTxn(true) },
		"abort-txn":   func(s *script) { s.endTxn(false) },
		"set-offsets": (*script).setOffsets, "census": (*script).census,
		"reconfigure": func(s *script) { s.config(); s.h.Machine.Configure(s.h.cfg) },
		"jump":        func(s *script) { s.h.Jump(s.Duration("by", 0)) },
		"observe":     func(s *script) { s.h.do("observe", Observe{s.group()}) },
		"append":      (*script).append, "stable": (*script).stable,
		"advance":  func(s *script) { s.h.Advance(s.ParseDuration(s.Options[0])) },
		"crash":    func(s *script) { s.h.grace = s.Duration("grace", 0); s.h.open() },
		"state":    func(s *script) { s.h.Printf("%s", named(s.h, shardtest.Dump(s.h.Machine))) },
		"timers":   (*script).timers,
		"memory":   (*script).memory,
		"counters": func(s *script) { s.h.Printf("%+v\n", s.h.Machine.Counters()) },
	}
	maps.Copy(commands, consumerCommands)
	maps.Copy(commands, moveCommands)
	maps.Copy(commands, refusalCommands)
}

func named(h *harness, s string) string {
	for id, n := range h.ids {
		s = strings.ReplaceAll(s, id, n)
	}
	return s
}

func (s *script) config() {
	c := &s.h.cfg
	c.InitialRebalanceDelay = s.Duration("initial-delay", c.InitialRebalanceDelay)
	c.MaxSize = int(s.Int("max-size", int64(c.MaxSize)))
	c.Retention = s.Duration("retention", c.Retention)
	c.RetentionCheckInterval = s.Duration("check", c.RetentionCheckInterval)
	c.MetadataMaxChars = int(s.Int("metadata", int64(c.MetadataMaxChars)))
	s.h.IdleLimit = int(s.Int("idle", int64(s.h.IdleLimit)))
	c.History = c.History || s.Has("history")
	s.legacyConfig()
	s.consumerConfig()
}

func (s *script) join() {
	r := kmsg.NewPtrJoinGroupRequest()
	r.Group, r.ProtocolType, r.InstanceID, r.Reason = s.group(), s.Str("type", "consumer"), s.StrPtr("instance"), s.StrPtr("reason")
	r.MemberID = s.h.id(s.Str("m", ""))
	r.SessionTimeoutMillis = int32(s.Duration("session", 30*time.Second).Milliseconds())
	r.RebalanceTimeoutMillis = int32(s.Duration("rebalance", 30*time.Second).Milliseconds())
	for p := range strings.SplitSeq(s.Str("protocols", "range"), ",") {
		name, metadata, is := strings.Cut(p, ":")
		if !is {
			metadata = name
		}
		if topics, ok := s.Args["topics"]; ok {
			metadata = subscriptionOf(strings.Split(topics, "+")...)
		}
		if _, ok := s.Args["subscribes"]; ok {
			metadata = s.consumerSubscription()
		}
		metadata += strings.Repeat("x", int(s.Int("long", 0)))
		if name != "" {
			p := kmsg.JoinGroupRequestProtocol{Name: name, Metadata: []byte(metadata)}
			if tag, ok := s.Args["tag"]; ok {
				p.UnknownTags.Set(7, []byte(tag))
			}
			r.Protocols = append(r.Protocols, p)
		}
	}
	name := s.who()
	v := s.Int("v", 9)
	s.h.do(name, Join{Client: Client{ID: s.Str("client", name), Host: "/127.0.0.1"}, JoinGroupRequest: r, MemberIDRequired: v >= 4, SkipsAssignment: v >= 9})
}

// subscriptionOf returns the metadata of a consumer that subscribes to topics.
func subscriptionOf(topics ...string) string {
	b := []byte{0, 1, 0, 0, 0, byte(len(topics))}
	for _, t := range topics {
		b = append(append(b, 0, byte(len(t))), t...)
	}
	return string(append(b, 0xff, 0xff, 0xff, 0xff))
}

func (s *script) sync() {
	r := kmsg.NewPtrSyncGroupRequest()
	r.Group, r.MemberID, r.Generation, r.InstanceID = s.group(), s.h.id(s.Str("m", "")), int32(s.Int("gen", 1)), s.StrPtr("instance")
	r.ProtocolType, r.Protocol = s.StrPtr("type"), s.StrPtr("protocol")
	for _, a := range s.List("assign") {
		m, x, _ := strings.Cut(a, ":")
		r.GroupAssignment = append(r.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: s.h.id(m), MemberAssignment: []byte(x + strings.Repeat("x", int(s.Int("long", 0))))})
	}
	r.GroupAssignment = append(r.GroupAssignment, s.consumerAssignments()...)
	s.h.do(s.who(), Sync{r})
}

// stable creates a stable generation. The argument m lists its members, such as m=a,b/instance. The first member joins
// alone, then the others follow. All other arguments are passed on to the commands join and sync.
func (s *script) stable() {
	before, id, gen := s.h.Take(), s.group(), int32(0)
	s.h.seen = func(_ string, resp Response) {
		if j, is := resp.(*kmsg.JoinGroupResponse); is && j.ErrorCode == none {
			gen = j.Generation
		}
	}
	members, extra := s.Str("m", ""), ""
	for k, v := range s.Args {
		if k != "m" {
			extra += " " + k + "=" + v
		}
	}
	var names, as []string
	sync := func() {
		for i, n := range names {
			line := fmt.Sprintf("sync m=%s%s gen=%d", n, extra, gen)
			if i == 0 {
				line += " assign=" + strings.Join(as, ",")
			}
			s.run(line)
		}
	}
	var again string
	for m := range strings.SplitSeq(members, ",") {
		name, inst, static := strings.Cut(m, "/")
		join := "join m=" + name + extra
		if static {
			s.run("join as=" + name + " instance=" + inst + extra)
			join += " instance=" + inst
		} else {
			s.run("join as=" + name + extra)
			s.run(join)
		}
		names, as = append(names, name), append(as, name+":for-"+name)
		if again == "" {
			again = join
			s.h.Advance(0)
			sync()
		}
	}
	if len(names) > 1 {
		s.run(again)
		sync()
	}
	s.h.seen = nil
	s.h.Take()
	s.h.Printf("%s%s is stable in generation %d: %s\n", before, id, gen, members)
}

func (s *script) heartbeat() {
	r := kmsg.NewPtrHeartbeatRequest()
	r.Group, r.MemberID, r.Generation, r.InstanceID = s.group(), s.h.id(s.Str("m", "")), int32(s.Int("gen", 1)), s.StrPtr("instance")
	s.h.do(s.who(), Heartbeat{r})
}

// leave removes the members in the argument m, such as m=a,b/instance,/instance. Each member is given by its id, its
// instance id, or both.
func (s *script) leave() {
	r := kmsg.NewPtrLeaveGroupRequest()
	r.Group = s.group()
	for m := range strings.SplitSeq(s.Str("m", ""), ",") {
		id, inst, is := strings.Cut(m, "/")
		lm := kmsg.LeaveGroupRequestMember{MemberID: s.h.id(id), Reason: s.StrPtr("reason")}
		if is {
			lm.InstanceID = &inst
		}
		r.Members = append(r.Members, lm)
	}
	s.h.do(s.Str("as", "c"), Leave{r})
}

// commit commits the offsets in the argument o, such as o=t-0:5,t-1:6:metadata:epoch. The argument times=n repeats each
// partition.
func (s *script) commit() {
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Group, r.MemberID, r.Generation, r.InstanceID = s.group(), s.h.id(s.Str("m", "")), int32(s.Int("gen", -1)), s.StrPtr("instance")
	r.Version, r.RetentionTimeMillis = int16(s.Int("v", 9)), -1
	if _, has := s.Args["retention"]; has {
		r.RetentionTimeMillis = s.Duration("retention", 0).Milliseconds()
	}
	r.Topics = s.commitTopics()
	s.h.do(s.who(), s.commitBy(Commit{r}))
}

// commitTopics parses the offsets of a commit.
func (s *script) commitTopics() (topics []kmsg.OffsetCommitRequestTopic) {
	for _, o := range s.List("o") {
		parts := strings.Split(o, ":")
		topic, p := s.TopicPartition(parts[0])
		cp := kmsg.NewOffsetCommitRequestTopicPartition()
		cp.Partition = p
		cp.Offset, _ = strconv.ParseInt(parts[1], 10, 64)
		if len(parts) > 2 {
			cp.Metadata = &parts[2]
		}
		if len(parts) > 3 {
			epoch, _ := strconv.Atoi(parts[3])
			cp.LeaderEpoch = int32(epoch)
		}
		if age := s.Duration("age", 0); age != 0 {
			cp.Timestamp = s.h.Now.Add(-age).UnixMilli()
		}
		if n := s.Int("long", 0); n > 0 {
			long := strings.Repeat(s.Str("of", "x"), int(n))
			cp.Metadata = &long
		}
		i := slices.IndexFunc(topics, func(t kmsg.OffsetCommitRequestTopic) bool { return t.Topic == topic })
		if i < 0 {
			i = len(topics)
			topics = append(topics, kmsg.OffsetCommitRequestTopic{Topic: topic, TopicID: s.topicID()})
		}
		for range s.Int("times", 1) {
			topics[i].Partitions = append(topics[i].Partitions, cp)
		}
	}
	return topics
}

// deleteTopics deletes the offsets of the topics in the argument topics=t,u. The argument id=n means that there are new
// topics with the same names, which have this topic id.
func (s *script) deleteTopics() {
	r := setaside.Remove{Group: s.group(), Topics: map[string][16]byte{}}
	for _, t := range s.List("topics") {
		r.Topics[t] = s.topicID()
	}
	s.h.do(s.group(), r)
}

// topicID returns a topic id whose last byte is the argument id. Without this argument, the topic id is zero, and the
// request only has the topic's name.
func (s *script) topicID() (id [16]byte) {
	id[15] = byte(s.Int("id", 0))
	return id
}

func (s *script) fetch() {
	r := kmsg.NewOffsetFetchRequestGroup()
	r.Group, r.MemberID, r.MemberEpoch = s.group(), s.StrPtr("m"), int32(s.Int("gen", -1))
	for _, o := range s.List("o") {
		topic, p := s.TopicPartition(o)
		if n := len(r.Topics); n == 0 || r.Topics[n-1].Topic != topic {
			r.Topics = append(r.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: topic, TopicID: s.topicID()})
		}
		t := &r.Topics[len(r.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	s.h.do(s.who(), Fetch{OffsetFetchRequestGroup: &r, RequireStable: s.Has("stable"), Memory: &FetchMemory{}, HasOtherGroups: s.Has("other-groups")})
}

func (s *script) offsetDelete() {
	r := kmsg.NewPtrOffsetDeleteRequest()
	r.Group = s.group()
	for _, o := range s.List("o") {
		topic, p := s.TopicPartition(o)
		if n := len(r.Topics); n == 0 || r.Topics[n-1].Topic != topic {
			r.Topics = append(r.Topics, kmsg.OffsetDeleteRequestTopic{Topic: topic})
		}
		t := &r.Topics[len(r.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.OffsetDeleteRequestTopicPartition{Partition: p})
	}
	s.h.do(s.who(), DeleteOffsets{OffsetDeleteRequest: r, By: s.actor()})
}

// append adds a record directly to the log, without the machine.
func (s *script) append() {
	r := state.Record{Group: s.group(), Tombstone: s.Has("tombstone")}
	switch s.Options[0] {
	case "unreadable":
		r.Kind, r.Key, r.Value, r.Problem = state.KindUnreadable, []byte(s.Str("key", "k")), []byte("v"), errors.New("version 9 is unknown")
	case "other":
		r.Kind, r.Key, r.Value = state.KindOther, []byte{0, byte(s.Int("type", 11)), 'k'}, []byte("v")
	case "legacy", "offset":
		tp, o, _ := strings.Cut(s.Str("o", ""), ":")
		r.Kind, r.LegacyKey = state.KindOffset, s.Options[0] == "legacy"
		r.Topic, r.Partition = s.TopicPartition(tp)
		r.Offset = state.Offset{LeaderEpoch: -1, Committed: s.h.Now.Add(-s.Duration("age", 0))}
		r.Offset.Offset, _ = strconv.ParseInt(o, 10, 64)
	case "group":
		r.Kind, r.Classic = state.KindGroup, &state.Classic{ProtocolType: s.Str("type", "consumer"), Generation: int32(s.Int("gen", 1))}
		if _, has := s.Args["age"]; has {
			r.Classic.Since = s.h.Now.Add(-s.Duration("age", 0))
		}
	default:
		s.T.Fatalf("append %s", s.Options[0])
	}
	s.pendingIn(&r)
	if s.Has("live") {
		s.h.Apply(r)
		return
	}
	s.h.Log = append(s.h.Log, r)
}

func (s *script) timers() {
	s.h.Printf("now %s", shardtest.Elapsed(s.h.Now))
	if at, armed := s.h.Machine.NextTimer(); armed {
		var of string
		if t := s.h.Machine.timers.First(); t != nil && t.When().Equal(at) {
			of = t.Of.Group.ID()
		} else if t := s.h.Machine.consumers.Timers.First(); t != nil && t.When().Equal(at) {
			of = t.Of.Group.ID()
		} else {
			of = s.h.Machine.expiry.First().Of.id
		}
		s.h.Printf(", next %s of %s", shardtest.Elapsed(at), of)
	}
	s.h.Printf("; %d timers, %d groups to look at\n", s.h.Machine.timers.Len()+s.h.Machine.consumers.Timers.Len(), s.h.Machine.expiry.Len())
}

// memory shows which groups are in memory.
func (s *script) memory() {
	for e := range s.h.Machine.dir.All() {
		s.h.Printf("%s in-memory=%v live=%v stored=%v\n", e.id, e.InMemory, e.members != nil, e.Stored)
	}
	s.h.Printf("%d bytes are idle, %d loads\n", s.h.Machine.IdleSize(), s.h.Loads)
}
