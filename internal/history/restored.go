package history

// NewerAtBroker is the Detail of the Reset with which a restored group continues from the broker's offsets.
const NewerAtBroker = "the broker had newer offsets after a restore"

// WasOff is the Detail of a Gap during which history.enable was false.
const WasOff = "the history was off"
