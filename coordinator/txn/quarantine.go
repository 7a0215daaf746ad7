package txn

// refusal returns an error response to a request whose transactional id is empty or quarantined. If the id is quarantined, the
// client must retry, because the state of its transaction is unknown.
func (m *Machine) refusal(e *entry, req Request, code int16) Response {
	r, isExplain := req.(Explain)
	switch {
	case !isExplain:
		return failure(req, code)
	case e == nil:
		return Explanation{TransactionalID: r.TransactionalID}
	}
	return m.explain(e)
}

// failure returns an error response of the right type for a request. The response carries only the error code.
func failure(req Request, code int16) Response {
	switch r := req.(type) {
	case Init:
		return initError(code)
	case AddPartitions:
		if r.VerifyOnly {
			return AnswerOnce(r.AddPartitionsToTxnRequestTransaction, func(string, int32) int16 { return code })
		}
		return AnswerPartitions(r.AddPartitionsToTxnRequestTransaction, func(string, int32) int16 { return code })
	case AddOffsets:
		return offsetsReply(code)
	case End:
		return endReply(code)
	case BeginWrite, BeginOffsets:
		return WriteVerdict{Code: code}
	case Describe:
		return describeError(r.TransactionalID, code)
	}
	return Result{code}
}

// quarantined lists the quarantined ids.
func (m *Machine) quarantined() []Quarantine {
	var out []Quarantine
	for e := range m.dir.All() {
		if r, is := m.hard.Problem(e.id); is {
			out = append(out, Quarantine{TransactionalID: e.id, Key: r.Key, Value: r.Value, Err: r.Problem})
		}
	}
	return out
}
