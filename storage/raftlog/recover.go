package raftlog

// normalEntry is the Entry.Type of raft's entries with the data of a Term. The other types change the membership.
const normalEntry = 0

// ApplyStored applies all stored entries, whether or not they are known to be committed, and returns the coordinator
// epoch. A follower learns of a commit only after the leader has acknowledged it. Changes of the membership are skipped.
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
