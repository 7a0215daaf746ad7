package raftlog

// normalEntry is the Entry.Type of the raft entries that carry the shards' data. Entries of other types change the membership.
const normalEntry = 0

// ApplyStored applies all stored entries except changes of the membership, and returns the coordinator epoch. It also applies the
// entries that are not known to be committed. The leader may have acknowledged them to clients, because a follower learns of a
// commit only later.
//
// The Store must never take part in its quorum again.
func (s *Store) ApplyStored() (epoch int32, err error) {
	for {
		st, err := s.State()
		if err != nil || st.Applied.Index >= st.Last.Index {
			return st.Epoch, err
		}
		entries, err := s.Entries(st.Applied.Index+1, st.Last.Index+1, 4<<20)
		if err != nil {
			return 0, err
		}
		for _, e := range entries {
			if e.Type != normalEntry {
				e.Data = nil
			}
			if err := s.Apply(e.Position, e.Data, nil); err != nil {
				return 0, err
			}
		}
	}
}
