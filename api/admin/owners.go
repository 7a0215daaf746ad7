package admin

import "github.com/kcoord/kcoord/api/admin/internal/inspect"

// The owners of groups and transactional ids, as the API names them.
const (
	OwnerKcoord = "kcoord"
	OwnerBroker = "broker"
)

// AtBroker returns the message for a call about a group or transactional id that the broker owns.
func AtBroker(id string, isTxn bool) string {
	return inspect.AtBrokerError{ID: id, IsTxn: isTxn}.Error()
}

// ownerName returns the API's name for the owner of a group or transactional id. It returns "" if this server never leaves any to
// the broker.
func ownerName(in *inspect.Inspector, isAtBroker bool) string {
	switch {
	case isAtBroker:
		return OwnerBroker
	case in.HasOwners:
		return OwnerKcoord
	}
	return ""
}
