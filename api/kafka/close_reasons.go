package kafka

import (
	"errors"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/hostacl"
	"github.com/kcoord/kcoord/api/kafka/internal/legacy"
	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/internal/panics"
)

// closeReason says how kcoord ends and reports a connection after an error.
type closeReason struct {
	err         error
	label       string // the reason in kcoord_listener_connections_closed_total; empty if the client has closed the connection
	level       zerolog.Level
	isRetriable bool // a new connection can succeed, so send a TCP reset to clients that retry only after one
}

// closeReasons lists all reasons for closing a connection. If an error wraps several of them, the first one in this list applies.
var closeReasons = []closeReason{
	{err: errClientGone, level: zerolog.Disabled},
	{err: errDrained, label: "shutdown", level: zerolog.Disabled, isRetriable: true},
	{err: errIdle, label: "idle", level: zerolog.DebugLevel},
	{err: errLimit, label: "limit", level: zerolog.WarnLevel},
	{err: errSockets, label: "limit", level: zerolog.WarnLevel},

	{err: errBrokerIdle, label: "upstream", level: zerolog.DebugLevel, isRetriable: true},
	{err: errJoinLater, label: "upstream", level: zerolog.DebugLevel, isRetriable: true},
	{err: proxy.ErrBroker, label: "upstream", level: zerolog.WarnLevel, isRetriable: true},
	{err: wire.ErrMismatch, label: "upstream", level: zerolog.WarnLevel},

	{err: wire.ErrMalformed, label: "malformed", level: zerolog.WarnLevel},
	{err: wire.ErrNegativeSize, label: "malformed", level: zerolog.WarnLevel},
	{err: errRefused, label: "malformed", level: zerolog.WarnLevel},
	{err: legacy.ErrRefused, label: "malformed", level: zerolog.WarnLevel},
	{err: wire.ErrTooLarge, label: "too_large", level: zerolog.WarnLevel},
	{err: wire.ErrMemory, label: "too_large", level: zerolog.WarnLevel},
	{err: errUnknownAPI, label: "unsupported", level: zerolog.WarnLevel},
	{err: errVersion, label: "unsupported", level: zerolog.WarnLevel},
	{err: errDenied, label: "denied", level: zerolog.DebugLevel}, // warnOld has already logged a warning
	{err: errSlowReader, label: "slow_reader", level: zerolog.WarnLevel},
	{err: panics.ErrRecovered, label: "panic", level: zerolog.WarnLevel},

	{err: errStale, label: "stale", level: zerolog.WarnLevel, isRetriable: true},
	{err: errPredatesTerm, label: "election", level: zerolog.DebugLevel, isRetriable: true},
	{err: errOtherSession, label: "relay", level: zerolog.DebugLevel, isRetriable: true},
	{err: errNotRelayed, label: "relay", level: zerolog.DebugLevel, isRetriable: true},
	{err: errMisdirected, label: "misdirected", level: zerolog.DebugLevel, isRetriable: true},
	{err: errLeaderless, label: "leaderless", level: zerolog.DebugLevel, isRetriable: true},
	{err: errMoved, label: "moved", level: zerolog.DebugLevel, isRetriable: true},
	{err: errFetchAgain, label: "offset_fetch", level: zerolog.DebugLevel, isRetriable: true},
	{err: errWake, label: "wake", level: zerolog.DebugLevel, isRetriable: true},

	{err: access.ErrAuthentication, label: "authentication", level: zerolog.WarnLevel},
	{err: errNotAdmitted, label: "authentication", level: zerolog.DebugLevel, isRetriable: true}, // the server logs the cause once
	{err: access.ErrExpired, label: "expired", level: zerolog.WarnLevel},
	{err: access.ErrUndecided, label: "upstream", level: zerolog.WarnLevel},
	{err: hostacl.ErrRefused, label: "host_acl", level: zerolog.WarnLevel},
	{err: hostacl.ErrUnknown, label: "host_acl", level: zerolog.WarnLevel},
	{err: errOtherKcoord, label: "other_kcoord", level: zerolog.WarnLevel},
}

func closeReasonOf(err error) closeReason {
	for _, r := range closeReasons {
		if errors.Is(err, r.err) {
			return r
		}
	}
	return closeReason{err: err, label: "other", level: zerolog.WarnLevel}
}
