package admin

import (
	"context"
	"crypto/tls"
	"net"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/api/ssl"
)

// Access says who may call the API. With tokens, each call needs one, and its role applies. Otherwise, with mutual TLS,
// each call needs a certificate, which has the role write. The zero value allows everything.
type Access struct {
	TLS      *tls.Config // nil: no TLS
	Tokens   *Tokens     // may be nil
	ReadOnly bool        // refuses changes if there are neither tokens nor mutual TLS

	// OnAdmit gets the remote address of each call that passes authentication. It may be nil.
	OnAdmit func(net.Addr)
	// OnReceive gets the remote address of a call before a request is read, and done is called afterwards. It may be nil.
	OnReceive func(net.Addr) (done func())
}

// Identifies reports whether callers must prove who they are.
func (a Access) Identifies() bool {
	return a.Tokens != nil || a.TLS != nil && a.TLS.ClientAuth != tls.NoClientCert
}

// serverOptions turns on TLS, and limits the memory and the time that an unauthenticated connection can use.
func (a Access) serverOptions() []grpc.ServerOption {
	options := []grpc.ServerOption{grpc.ConnectionTimeout(10 * time.Second), grpc.MaxHeaderListSize(8 << 10)}
	if a.TLS != nil {
		options = append(options, grpc.Creds(credentials.NewTLS(a.TLS)))
	}
	if a.Identifies() {
		options = append(options, grpc.MaxConcurrentStreams(128))
	} else if a.ReadOnly {
		// Without a static window, gRPC would let each stream buffer up to 16 MiB.
		options = append(options, grpc.MaxConcurrentStreams(8), grpc.MaxRecvMsgSize(256<<10), grpc.StaticStreamWindowSize(64<<10))
	}
	return options
}

// identity is the result of authentication.
type identity struct {
	principal   string // "" for an anonymous caller
	mayWrite    bool
	isForwarded bool // another node has checked the caller
}

type identityKey struct{}

func identityOf(ctx context.Context) identity {
	id, _ := ctx.Value(identityKey{}).(identity)
	return id
}

var (
	errNoToken       = status.Error(codes.Unauthenticated, "the admin API needs a token: set KCOORD_TOKEN")
	errUnknownToken  = status.Error(codes.Unauthenticated, "the token is unknown or revoked: set KCOORD_TOKEN to a token whose hash is in admin.tokens.file")
	errNoCertificate = status.Error(codes.Unauthenticated, "the admin API needs a client certificate that it trusts: set --tls-cert")
)

// authenticate identifies a client. The returned context ends when the client's token is revoked.
func (a Access) authenticate(ctx context.Context) (id identity, valid context.Context, err error) {
	client, _ := peer.FromContext(ctx)
	id, valid = identity{mayWrite: !a.ReadOnly}, context.Background()
	if a.Tokens != nil {
		scheme, secret, _ := strings.Cut(header(ctx, "authorization"), " ")
		if !strings.EqualFold(scheme, "Bearer") || secret == "" {
			return identity{}, nil, errNoToken
		}
		t, ok := a.Tokens.find(secret)
		if !ok {
			return identity{}, nil, errUnknownToken
		}
		id, valid = t.identity, t.valid
	} else if a.Identifies() {
		info, _ := client.AuthInfo.(credentials.TLSInfo)
		if len(info.State.VerifiedChains) == 0 {
			return identity{}, nil, errNoCertificate
		}
		id = identity{principal: ssl.Principal(info.State.VerifiedChains[0][0]), mayWrite: true}
	}
	if a.OnAdmit != nil {
		a.OnAdmit(client.Addr)
	}
	return id, valid, nil
}

// header returns the first value of a key in a call's metadata, or "".
func header(ctx context.Context, key string) string {
	if values := metadata.ValueFromIncomingContext(ctx, key); len(values) > 0 {
		return values[0]
	}
	return ""
}

// readMethods contains the methods that the role read may call. All others need the role write.
var readMethods = map[string]bool{
	adminpb.Clients_ListClients_FullMethodName:                      true,
	adminpb.Clients_ListOldClients_FullMethodName:                   true,
	adminpb.Cures_PlanCure_FullMethodName:                           true,
	adminpb.Cures_PlanDismissal_FullMethodName:                      true,
	adminpb.Node_DescribeNode_FullMethodName:                        true,
	adminpb.Groups_ListGroups_FullMethodName:                        true,
	adminpb.Groups_DescribeGroups_FullMethodName:                    true,
	adminpb.Groups_WatchGroup_FullMethodName:                        true,
	adminpb.Groups_ListQuarantined_FullMethodName:                   true,
	adminpb.History_ListGroupEvents_FullMethodName:                  true,
	adminpb.History_ListEvents_FullMethodName:                       true,
	adminpb.History_ListDeletedGroups_FullMethodName:                true,
	adminpb.History_PlanRestore_FullMethodName:                      true,
	adminpb.History_PlanRestores_FullMethodName:                     true,
	adminpb.Lags_ListGroupLag_FullMethodName:                        true,
	adminpb.Lags_SurveyGroups_FullMethodName:                        true,
	adminpb.MemberChecks_ListMemberChecks_FullMethodName:            true,
	adminpb.Moves_PlanMoves_FullMethodName:                          true,
	adminpb.Offsets_CheckOffsets_FullMethodName:                     true,
	adminpb.Offsets_ListOffsets_FullMethodName:                      true,
	adminpb.Offsets_PlanOffsets_FullMethodName:                      true,
	adminpb.Quorum_DescribeQuorum_FullMethodName:                    true,
	adminpb.Records_ListRecords_FullMethodName:                      true,
	adminpb.Status_DescribeStatus_FullMethodName:                    true,
	adminpb.Transactions_ListTransactions_FullMethodName:            true,
	adminpb.Transactions_DescribeTransactions_FullMethodName:        true,
	adminpb.Transactions_PlanAbort_FullMethodName:                   true,
	adminpb.Transactions_PlanCommit_FullMethodName:                  true,
	adminpb.Transactions_ListInDoubt_FullMethodName:                 true,
	adminpb.Transactions_FindHanging_FullMethodName:                 true,
	adminpb.Transactions_ExplainTransaction_FullMethodName:          true,
	adminpb.Producers_ListFences_FullMethodName:                     true,
	adminpb.Producers_ListOpenTransactions_FullMethodName:           true,
	adminpb.Transactions_ListQuarantinedTransactions_FullMethodName: true,
	adminpb.Versions_DescribeVersions_FullMethodName:                true,
	adminpb.Versions_PlanDowngrade_FullMethodName:                   true,
	adminpb.Versions_Upgrade_FullMethodName:                         true, // only as a dry run: see guardedCall.RecvMsg

	"/grpc.health.v1.Health/Check":                                   true,
	"/grpc.health.v1.Health/List":                                    true,
	"/grpc.health.v1.Health/Watch":                                   true,
	"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo":      true,
	"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo": true,
}

// checkWrite returns an error if the caller may not change anything.
func (id identity) checkWrite() error {
	switch {
	case id.mayWrite:
		return nil
	case id.principal == "":
		return status.Error(codes.PermissionDenied, "this kcoord refuses changes, because it cannot identify callers: start it with admin.tokens.file or admin.ssl.client.auth=required")
	}
	return status.Errorf(codes.PermissionDenied, "%s may only read: use a token with the role write", id.principal)
}

// UserKey is the key of the gRPC metadata in which kcoord's commands send the name of their user.
const UserKey = "kcoord-user-bin"

// auditCaller returns the client of a gRPC call, as audit lines show it.
func auditCaller(ctx context.Context) audit.Caller {
	c := audit.Caller{Principal: identityOf(ctx).principal, User: header(ctx, UserKey)}
	if p, ok := peer.FromContext(ctx); ok && p.Addr != nil {
		c.Address = p.Addr.String()
	}
	return c
}
