package group

import "github.com/twmb/franz-go/pkg/kmsg"

// delete deletes a group that has no members, and all of its offsets. It refuses to delete a group of an unsupported
// kind, because kcoord does not know whether such a group has members. The response is then GROUP_ID_NOT_FOUND.
func (m *Machine) delete(e *entry, _ Delete, out *output) GroupDeleted {
	switch {
	case m.needsCure(e):
		deleted := deleteReply(e.id, nonEmptyGroup)
		deleted.NeedsCure = true
		return deleted
	case e.members == nil:
		m.dropPrivate(e, out)
		return deleteReply(e.id, groupIDNotFound)
	case !e.members.Empty():
		return deleteReply(e.id, nonEmptyGroup)
	}
	deleted := deleteReply(e.id, none)
	if g := m.hard.Group(e.id); g != nil {
		g.EachPartition(func(topic string, partition int32) {
			deleted.Changes = appendDeletion(deleted.Changes, g, topic, partition)
			m.counts.OffsetsDeleted += int64(m.deleteOffset(g, topic, partition, out))
		})
	}
	m.dropPrivate(e, out)
	m.deleteGroup(e, out)
	m.counts.GroupsDeleted++
	return deleted
}

// dropPrivate deletes the records that kcoord keeps about a group in addition to Kafka's: the saved offsets of deleted topics,
// and the refused commits of such topics. These records can exist even if the group does not.
func (m *Machine) dropPrivate(e *entry, out *output) {
	e.dropSetAside(out)
	e.dropRefused(out)
	m.checked.Forget(e.id)
}

// deleteGroup deletes a group that has no offsets left.
func (m *Machine) deleteGroup(e *entry, out *output) {
	m.deleteMembers(e, out)
	m.expiry.Cancel(&e.check)
}

func deleteReply(id string, code int16) GroupDeleted {
	resp := kmsg.NewDeleteGroupsResponseGroup()
	resp.Group, resp.ErrorCode = id, code
	return GroupDeleted{DeleteGroupsResponseGroup: &resp}
}

func refuseDelete(r Delete, code int16) GroupDeleted { return deleteReply(r.Group, code) }
