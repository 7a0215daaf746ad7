package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/classic"
	"github.com/kcoord/kcoord/internal/model/history"
)

// Request is a request to the shard of a group: one of the types in this package, or a machine.Rewrite. Requests
// contain Kafka's messages in their newest version. Package api/kafka converts older versions.
type Request interface {
	// Entity returns the group's id. For requests about all groups of a shard, the second result is false.
	Entity() (id string, one bool)
}

// Response is the response to a Request. The comment of each request type names the type of the response.
type Response = any

// Client is the client that sent a request.
type Client = classic.Client

// Rebalance describes a rebalance and its cause.
type Rebalance = classic.Rebalance

// Join is a JoinGroup request.
type Join = classic.Join

// Sync is a SyncGroup request. The response is a *kmsg.SyncGroupResponse, which is sent when the leader has sent the
// assignments. The caller may reuse the memory of the assignments after the call.
type Sync struct{ *kmsg.SyncGroupRequest }

// Heartbeat is a Heartbeat request. The response is a *kmsg.HeartbeatResponse.
type Heartbeat struct{ *kmsg.HeartbeatRequest }

// Leave is a LeaveGroup request. The response is a *kmsg.LeaveGroupResponse. It has one entry for each member, in the
// order of the request (version 3, KIP-345).
type Leave struct{ *kmsg.LeaveGroupRequest }

// Commit is an OffsetCommit request. The response is a *kmsg.OffsetCommitResponse. All topics exist and have names and ids,
// because api/kafka has removed the others. The code for a missing group is GROUP_ID_NOT_FOUND; api/kafka replaces it by
// ILLEGAL_GENERATION for versions before 9. After the reply, the caller may reuse the memory of the offsets' metadata. The field
// Version keeps the version that the client sent, because members of the consumer protocol must use version 9 or later.
type Commit struct{ *kmsg.OffsetCommitRequest }

// CommitBy is a Commit with its sender, for the history. Send it as a pointer, which needs no allocation if the caller
// reuses it after the reply.
type CommitBy struct {
	Commit
	Sender *Sender
}

// Fetch is an OffsetFetch request for one group. The response is a *kmsg.OffsetFetchResponseGroup. If Topics is nil,
// the response contains all offsets. Otherwise all topics have names.
type Fetch struct {
	*kmsg.OffsetFetchRequestGroup
	RequireStable bool         // partitions with pending offsets get UNSTABLE_OFFSET_COMMIT (v7, KIP-447)
	Memory        *FetchMemory // memory for the response; if nil, the machine allocates it
	ByID          bool         // the client has sent the topic ids (v10); otherwise kcoord has looked them up
	// HasOtherGroups means that the request names several groups, so it comes from a tool. A tool gets the stored offsets even while
	// consumers must wait for them.
	HasOtherGroups bool
	// Verified is shared by all groups of a request, so that they need not ask the brokers one by one. It may be nil.
	Verified VerifiedTopics
}

// VerifiedTopics has the topic ids that the brokers have confirmed since a request arrived, by name. The id is zero if the topic
// does not exist. Only the goroutine that sends the request's fetches may use it, so the machine does not.
type VerifiedTopics map[string][16]byte

// DeleteOffsets is an OffsetDelete request. The response is an OffsetsDeleted.
type DeleteOffsets struct {
	*kmsg.OffsetDeleteRequest
	By history.Actor
}

// OffsetsDeleted contains the response for the client. Changes lists the deleted offsets, so that operators can undo
// the deletion.
type OffsetsDeleted struct {
	*kmsg.OffsetDeleteResponse
	Changes []OffsetChange
}

// Describe is a DescribeGroups request for one group. The response is a *kmsg.DescribeGroupsResponseGroup. If the group
// does not exist, its state is Dead, and the error is GROUP_ID_NOT_FOUND (version 6, KIP-1043).
type Describe struct{ Group string }

// List is a ListGroups request. The response is a []kmsg.ListGroupsResponseGroup, sorted by id. An empty filter matches
// all groups.
type List struct{ States, Types []string }

// Delete is a DeleteGroups request for one group. The response is a GroupDeleted.
type Delete struct {
	Group string
	By    history.Actor
}

// GroupDeleted contains the response for the client. Changes lists the deleted offsets, so that operators can undo the
// deletion.
type GroupDeleted struct {
	*kmsg.DeleteGroupsResponseGroup
	Changes []OffsetChange
	// NeedsCure means that the code is NON_EMPTY_GROUP because kcoord has refused a commit of the group.
	NeedsCure bool
}

// FindTopics asks which groups of the shard have offsets of some topics. It loads no group. The response is a TopicsFound.
type FindTopics struct{ Topics map[string][16]byte }

// TopicsFound is the response to FindTopics: two sorted lists of group ids. Groups that are in neither list have no offsets of
// the topics.
type TopicsFound struct {
	Candidates []string // groups with committed offsets of the topics, or with pending offsets of any topic
	OnDisk     []string // groups not in memory and without pending offsets; the caller must check their records
}

// IDs asks for the ids of all groups of the shard. The response is a sorted []string.
type IDs struct{}

// PendingOf asks for the ids of the groups in which a producer has pending offsets. The response is a sorted []string.
type PendingOf struct{ Producer int64 }

// Quarantined asks for the groups in quarantine. The response is a []Quarantine.
type Quarantined struct{}

// Quarantine is a group with records that cannot be read.
type Quarantine struct {
	Group    string
	Problems []Problem
}

// Problem is an unreadable record with its stored bytes.
type Problem struct {
	Key, Value []byte
	Err        error
}

func (r Sync) Entity() (string, bool)          { return r.Group, true }
func (r Heartbeat) Entity() (string, bool)     { return r.Group, true }
func (r Leave) Entity() (string, bool)         { return r.Group, true }
func (r Commit) Entity() (string, bool)        { return r.Group, true }
func (r Fetch) Entity() (string, bool)         { return r.Group, true }
func (r DeleteOffsets) Entity() (string, bool) { return r.Group, true }
func (r Describe) Entity() (string, bool)      { return r.Group, true }
func (r Delete) Entity() (string, bool)        { return r.Group, true }
func (r List) Entity() (string, bool)          { return "", false }
func (r IDs) Entity() (string, bool)           { return "", false }
func (r FindTopics) Entity() (string, bool)    { return "", false }
func (r PendingOf) Entity() (string, bool)     { return "", false }
func (r Quarantined) Entity() (string, bool)   { return "", false }
